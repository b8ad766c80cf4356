package tenure

// Invariant: an instance's key is written only if it is free or has this registration's lease.

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

const (
	maintenancePrefix = "_tenure/maintenance/"
	instanceBytesMax  = 64 << 10
	// A change of the cluster's leader restarts a lease, so a predecessor's can take longer than its TTL to end.
	predecessorGrace = 15 * time.Second
)

// RegisterOptions are for [Client.Register].
type RegisterOptions struct {
	// Meta has labels, such as the zone.
	Meta map[string]string
	// TTL is how long the instance stays after its process has died, in whole seconds from 2. The default is 15 s.
	TTL time.Duration
	// Wait limits the wait for a name that another process has. The default is the TTL and 15 s more, which outlasts
	// the instance of a process that has crashed. See [NoWait].
	Wait time.Duration
}

// A Registration keeps an instance of a service registered. It renews the lease, and writes the key again if it is gone.
type Registration struct {
	client    *Client
	lease     *lease
	name, key string
	stored    storedInstance
	stop      func()
	// The revision at which the key was written. It is 0 during a gap.
	revision atomic.Int64
}

// Register registers an instance such as "web/1" at an address such as "http://10.0.0.7:8080", until it or the client
// is closed. The instance stays registered after ctx has ended.
//
// The instance comes back after an outage, a restore, a deletion and maintenance. During maintenance, Register returns
// without an error, so that the service can start.
func (c *Client) Register(ctx context.Context, name, address string, options *RegisterOptions) (*Registration, error) {
	o := orDefault(options)
	if service, instance, _ := strings.Cut(name, "/"); !isInstanceName(service) || !isInstanceName(instance) {
		return nil, invalidf("instance %q: expected SERVICE/NAME, such as web/1, each of letters, digits and -._:", name)
	}
	hostPort, err := parseHostPort(address)
	if err != nil {
		return nil, err
	}
	lease, err := c.newLease(o.TTL)
	if err != nil {
		return nil, err
	}
	node, _ := os.Hostname()
	r := &Registration{client: c, lease: lease, name: name, key: servicesPrefix + name}
	r.stored = storedInstance{Address: address, Node: node, Meta: maps.Clone(o.Meta), Addr: hostPort}

	ctx, end, err := c.beginTask(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	state := r.putOnceFree(ctx, time.Now().Add(cmp.Or(o.Wait, lease.ttl+predecessorGrace)))
	if err = state; err == nil || errors.Is(err, errMaintenance) {
		r.stop, err = c.goUntilStopped(func(ctx context.Context) { r.keep(ctx, state) })
	}
	if err != nil {
		waitFor(lease.revoke(), min(revokeWait, c.timeout))
		return nil, err
	}
	return r, nil
}

// IsRegistered says whether the instance is known to be in the store at this moment. It sends no request.
func (r *Registration) IsRegistered() bool {
	return r.revision.Load() != 0 && r.lease.safeFor() > 0
}

// Do runs the operations in one transaction if the instance is registered. Otherwise it returns [ErrFenced].
func (r *Registration) Do(ctx context.Context, ops ...clientv3.Op) (*clientv3.TxnResponse, error) {
	if !r.IsRegistered() {
		return nil, ErrFenced
	}
	return r.client.doFenced(ctx, clientv3.Compare(clientv3.LeaseValue(r.key), "=", r.lease.id), ops)
}

// Close removes the instance. During an outage it returns after 3 s, and the client keeps trying.
func (r *Registration) Close() { r.stop() }

func (r *Registration) putOnceFree(ctx context.Context, waitEnds time.Time) error {
	for hasWarned := false; ; hasWarned = true {
		takenAt, err := r.put(ctx)
		if takenAt == 0 || !time.Now().Before(waitEnds) {
			return err
		}
		if !hasWarned {
			r.client.log.Warn("tenure: waiting for the instance's name, which a crashed process keeps for its TTL",
				"until", waitEnds, "error", err)
		}
		r.client.waitForChange(ctx, waitEnds, takenAt, r.key)
	}
}

// put writes the key. If another process has it, the error is a HeldError. If that key can expire, it also returns the
// revision at which it was seen.
func (r *Registration) put(ctx context.Context) (takenAt int64, err error) {
	value, err := json.Marshal(r.stored, json.Deterministic(true))
	if err != nil || len(value) > instanceBytesMax {
		return 0, invalidf("Meta must be UTF-8, and the instance at most %d bytes of JSON", instanceBytesMax)
	}
	if err := r.lease.grant(ctx); err != nil {
		return 0, err
	}
	for replaced := int64(0); ; {
		answer, err := call(ctx, r.client, r.client.timeout, func(ctx context.Context) (*clientv3.TxnResponse, error) {
			return r.client.Txn(withoutInheritedFences(ctx)).If(clientv3.Compare(clientv3.ModRevision(r.key), "=", replaced)).
				Then(clientv3.OpPut(r.key, string(value), clientv3.WithLease(r.lease.id))).Else(clientv3.OpGet(r.key)).Commit()
		})
		if code, _ := readStatus(err); code == codes.InvalidArgument && r.stored.Addr != "" {
			// A schema may refuse that field.
			addr := r.stored.Addr
			r.stored.Addr = ""
			if takenAt, err = r.put(ctx); err != nil {
				r.stored.Addr = addr
			}
			return takenAt, err
		}
		if err != nil {
			return 0, explainDenial(err, "the rights to read and write %q", r.key)
		}
		if answer.Succeeded {
			r.revision.Store(answer.Header.Revision)
			return 0, nil
		}
		found := readResult(answer, 0)
		if found != nil && found.Lease != int64(r.lease.id) {
			holder, _ := decodeInstance("", "holder", found.Value)
			if found.Lease != 0 {
				takenAt = answer.Header.Revision
			}
			return takenAt, &HeldError{Name: r.name, Owner: holder.Node}
		}
		replaced = found.GetModRevision()
	}
}

// keep begins with the outcome of the first put.
func (r *Registration) keep(ctx context.Context, err error) {
	c, lastProblem := r.client, ""
	for ctx.Err() == nil {
		if err != nil && err.Error() != lastProblem {
			c.log.Warn("tenure: the instance is not registered", "instance", r.name, "error", err)
		}
		switch lastProblem = fmt.Sprint(err); {
		case err == nil:
			r.holdUntilChanged(ctx)
		case errors.Is(err, errMaintenance):
			r.waitForRemoval(ctx, maintenancePrefix+r.name)
		case errors.Is(err, ErrHeld):
			r.waitForRemoval(ctx, r.key)
		default:
			pause(ctx, retryDelayMax)
		}
		r.revision.Store(0)
		if pause(ctx, 2*retryDelay) {
			_, err = r.put(ctx)
		}
	}
	r.revision.Store(0)
	waitFor(r.lease.revoke(), min(revokeWait, c.timeout))
}

// holdUntilChanged outlasts an outage, because the lease does too.
func (r *Registration) holdUntilChanged(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var renewals sync.WaitGroup
	renewals.Go(func() {
		_ = r.lease.keepAlive(ctx)
		cancel()
	})
	r.client.waitUntil(ctx, r.key, func(kv *mvccpb.KeyValue) bool {
		return kv.GetModRevision() != r.revision.Load() || kv.GetLease() != int64(r.lease.id)
	})
	cancel()
	renewals.Wait()
}

// waitForRemoval returns when it is worth trying again. The user may lack the permission to read the key.
func (r *Registration) waitForRemoval(ctx context.Context, key string) {
	kv, header, err := r.client.readKey(ctx, r.client.timeout, key)
	if err != nil {
		pause(ctx, 2*retryDelayMax)
	} else if kv != nil {
		r.client.waitForChange(ctx, time.Time{}, header.Revision, key)
	}
}
