// Runs many instances for scripts/bench-fleet.py, which describes the protocol. Each has an etcd client of its own.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	ttlSeconds  = 15
	serviceSize = 20
)

var (
	// arrivals holds, for each value of the configuration, the Unix times in microseconds at which instances got it.
	arrivals = map[string][]int64{}
	losses   = struct {
		EndedWatches int   `json:"ended_watches"`
		GaveUp       []int `json:"gave_up"`
	}{GaveUp: []int{}}
	resultsLock sync.Mutex
)

func record(change func()) {
	resultsLock.Lock()
	defer resultsLock.Unlock()
	change()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func follow(client *clientv3.Client, prefix string, onValue func(string)) {
	ctx := clientv3.WithRequireLeader(context.Background())
	next := must(client.Get(ctx, prefix, clientv3.WithPrefix())).Header.Revision + 1
	go func() {
		for ; ; time.Sleep(time.Second) {
			for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(next)) {
				for _, event := range response.Events {
					next = event.Kv.ModRevision + 1
					onValue(string(event.Kv.Value))
				}
			}
			record(func() { losses.EndedWatches++ })
		}
	}()
}

func startInstance(config clientv3.Config, number int) {
	client, ctx := must(clientv3.New(config)), context.Background()
	service := fmt.Sprintf("services/s%d/", number/serviceSize)
	lease := must(client.Grant(ctx, ttlSeconds)).ID
	must(client.Put(ctx, service+strconv.Itoa(number), `{"address":"10.0.0.1:80"}`, clientv3.WithLease(lease)))
	renewals := must(client.KeepAlive(ctx, lease))
	go func() {
		answered := time.Now()
		for range renewals {
			answered = time.Now()
		}
		// The channel also closes when a member says that the lease has ended. The client's own deadline comes first.
		if time.Since(answered) > (ttlSeconds-1)*time.Second {
			record(func() { losses.GaveUp = append(losses.GaveUp, number) })
		}
	}()
	follow(client, service, func(string) {})
	follow(client, "app/", func(value string) {
		record(func() { arrivals[value] = append(arrivals[value], time.Now().UnixMicro()) })
	})
}

func main() {
	config := clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), Logger: zap.NewNop()}
	if len(os.Args) > 4 {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[4])))
		config.Username, config.Password = os.Args[5]+"0", os.Args[6]
	}
	for number := must(strconv.Atoi(os.Args[2])); number < must(strconv.Atoi(os.Args[3])); number++ {
		config.Endpoints = append(config.Endpoints[1:], config.Endpoints[0])
		startInstance(config, number)
	}
	fmt.Println("ready")
	for questions := bufio.NewScanner(os.Stdin); questions.Scan(); {
		record(func() {
			var answer any = losses
			if questions.Text() != "losses" {
				answer = append([]int64{}, arrivals[questions.Text()]...)
			}
			fmt.Println(string(must(json.Marshal(answer))))
		})
	}
}
