// This program loads one namespace through etcd's Go client and checks what the client sees. ../go_client.rs runs it.
//
// Usage: go-client HOST ENDPOINT...
//
// HOST selects the namespace, and is never resolved. The program prints "ready" when faults may begin, and works until
// its standard input closes. It then makes its final checks, and exits with 1 if it has printed any violation.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	requestTimeout = 5 * time.Second
	// The time that the cluster and the watches get to catch up once the faults are over.
	settleTimeout = 30 * time.Second
	pace          = 200 * time.Millisecond
	// Twenty times the longest fault, because a busy machine needs long to recover from one.
	leaseTTLSeconds = 60
)

var hasFailed atomic.Bool

func reportViolation(format string, args ...any) {
	hasFailed.Store(true)
	log.Printf("VIOLATION: "+format, args...)
}

// requireProgress fails a run in which too little happened to prove anything.
func requireProgress(what string, count, least int) {
	if count < least {
		reportViolation("only %d %s, expected at least %d", count, what, least)
	}
}

// retry repeats a request that must succeed because no fault is active.
func retry[T any](what string, request func(context.Context) (T, error)) T {
	for deadline := time.Now().Add(settleTimeout); ; time.Sleep(pace) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		response, err := request(ctx)
		cancel()
		if err == nil {
			return response
		}
		if time.Now().After(deadline) {
			log.Fatalf("VIOLATION: cannot %s: %v", what, err)
		}
	}
}

type client struct {
	*clientv3.Client
	name string
}

func newClient(name, host string, endpoints ...string) client {
	options := []grpc.DialOption{grpc.WithAuthority(host)}
	inner, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialOptions: options, Logger: zap.NewNop()})
	if err != nil {
		log.Fatalf("cannot connect to %s: %v", name, err)
	}
	return client{inner, name}
}

func (c client) mustGet(key string, options ...clientv3.OpOption) *clientv3.GetResponse {
	return retry("read "+key, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return c.Get(ctx, key, options...)
	})
}

// holdLease attaches a key to a new lease and keeps it alive. It returns the check to run at the end.
func holdLease(c client) func() {
	key := "lease/" + c.name
	lease := retry("grant a lease", func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) {
		return c.Grant(ctx, leaseTTLSeconds)
	})
	retry("write "+key, func(ctx context.Context) (*clientv3.PutResponse, error) {
		return c.Put(ctx, key, "", clientv3.WithLease(lease.ID))
	})
	responses, err := c.KeepAlive(context.Background(), lease.ID)
	// The client waits only a few seconds for the first renewal, so that one must come before the faults.
	if err != nil || <-responses == nil {
		log.Fatalf("VIOLATION: cannot renew %s: %v", key, err)
	}
	var renewals atomic.Int32
	go func() {
		for range responses {
			renewals.Add(1)
		}
		reportViolation("the keep-alive of %s ended", key)
	}()
	return func() {
		if found := c.mustGet(key).Kvs; len(found) != 1 || found[0].Lease != int64(lease.ID) {
			reportViolation("%s has lost its lease: %v", key, found)
		}
		requireProgress("renewals of "+key, int(renewals.Load()), 2)
	}
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: go-client HOST ENDPOINT...")
	}
	host, endpoints := os.Args[1], os.Args[2:]
	// A client with one endpoint cannot avoid a relay that is cut off. The one with all endpoints fails over.
	balanced := newClient("all", host, endpoints...)
	clients := []client{balanced}
	for at, endpoint := range endpoints {
		clients = append(clients, newClient(fmt.Sprintf("n%d", at+1), host, endpoint))
	}

	var watchers []*watcher
	var leaseChecks []func()
	for _, c := range clients {
		leaseChecks = append(leaseChecks, holdLease(c))
		watchers = append(watchers, startWatcher(c, false), startWatcher(c, true))
	}
	load := newLoad()
	var writers sync.WaitGroup
	for _, c := range clients {
		writers.Go(func() { load.run(c) })
	}
	fmt.Println("ready")
	// The leases prove nothing in a run that is shorter than their TTL.
	time.Sleep((leaseTTLSeconds + 5) * time.Second)
	_, _ = io.Copy(io.Discard, os.Stdin)
	load.isStopping.Store(true)
	writers.Wait()

	history := load.checkWrites(balanced)
	load.checkCounter(balanced)
	requireProgress("rises of the term", load.termRises, 5)
	deadline := time.Now().Add(settleTimeout)
	for _, w := range watchers {
		w.checkEvents(history, deadline)
	}
	for _, check := range leaseChecks {
		check()
	}
	log.Printf("%d rises of the term, %d watches ended with ErrNoLeader", load.termRises, noLeaderEndings.Load())
	if hasFailed.Load() {
		os.Exit(1)
	}
}
