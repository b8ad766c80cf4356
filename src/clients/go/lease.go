package tenure

// etcd's KeepAlive is not used, because it counts a lease's time from the answer. That can be after the lease has ended.

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const (
	defaultTTL = 15 * time.Second
	ttlMin     = 2 * time.Second
	// How long a caller waits for a lease to be revoked. The attempts go on after that.
	revokeWait = 3 * time.Second
	// Timers stand still while the machine is suspended, so the clock is read at least this often.
	clockInterval = 250 * time.Millisecond
)

// A lease chooses its own id, so that a grant can be repeated.
type lease struct {
	client *Client
	id     clientv3.LeaseID
	ttl    time.Duration
	// When the last grant or renewal that has succeeded was sent. It is nil before the first.
	renewed atomic.Pointer[time.Time]
}

func (c *Client) newLease(ttl time.Duration) (*lease, error) {
	if ttl = cmp.Or(ttl, defaultTTL); ttl < ttlMin || ttl%time.Second != 0 {
		return nil, invalidf("TTL must be a whole number of seconds, and at least %v, but is %v", ttlMin, ttl)
	}
	return &lease{client: c, id: clientv3.LeaseID(max(rand.Int64(), 1)), ttl: ttl}, nil
}

// grant renews the lease if it exists.
func (l *lease) grant(ctx context.Context) error {
	_, err := call(ctx, l.client, l.client.timeout, func(ctx context.Context) (any, error) {
		sent, request := time.Now(), &pb.LeaseGrantRequest{ID: int64(l.id), TTL: int64(l.ttl.Seconds())}
		_, err := pb.NewLeaseClient(l.client.ActiveConnection()).LeaseGrant(ctx, request, grpc.WaitForReady(true))
		if errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseExist) {
			return l.renew(ctx)
		}
		if err == nil {
			l.renewed.Store(&sent)
		}
		return nil, err
	})
	return err
}

func (l *lease) renew(ctx context.Context) (any, error) {
	stream, err := pb.NewLeaseClient(l.client.ActiveConnection()).LeaseKeepAlive(ctx, grpc.WaitForReady(true))
	if err != nil {
		return nil, err
	}
	sent := time.Now()
	// Recv has the reason if this fails.
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(l.id)})
	_ = stream.CloseSend()
	answer, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	if answer.TTL <= 0 {
		return nil, errLeaseGone
	}
	if last := l.renewed.Load(); last == nil || sent.After(*last) {
		l.renewed.Store(&sent)
	}
	// Reading to the end saves resetting the stream.
	_, _ = stream.Recv()
	return nil, nil
}

// age also counts the time for which the machine was suspended, which only the wall clock has.
func (l *lease) age() time.Duration {
	renewed, now := *l.renewed.Load(), time.Now()
	return max(now.Sub(renewed), now.Round(0).Sub(renewed))
}

// safeFor leaves the last tenth of the TTL for work to stop, and for clocks that run at different speeds.
func (l *lease) safeFor() time.Duration {
	return l.ttl - l.ttl/10 - l.age()
}

// waitForAge returns false if ctx ends first.
func (l *lease) waitForAge(ctx context.Context, age time.Duration) bool {
	for ctx.Err() == nil && l.age() < age {
		waitFor(ctx.Done(), min(age-l.age(), clockInterval))
	}
	return ctx.Err() == nil
}

// keepAlive renews the lease until a member says that it is gone, or ctx ends. If a renewal is slow, a second one starts,
// because a member that is cut off keeps one waiting, and gRPC may choose that member again.
func (l *lease) keepAlive(ctx context.Context) error {
	var renewals sync.WaitGroup
	defer renewals.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	for l.waitForAge(ctx, l.ttl/3) {
		done := make(chan struct{})
		renewals.Go(func() {
			defer close(done)
			if _, err := call(ctx, l.client, l.ttl/3, l.renew); errors.Is(err, errLeaseGone) {
				end(err)
			} else if err != nil && !errors.Is(err, ErrUnavailable) {
				pause(ctx, retryDelayMax)
			}
		})
		waitFor(done, l.ttl/9)
	}
	return context.Cause(ctx)
}

// revoke deletes the lease's keys, and closes the channel when it is done. It outlasts an outage, after which the lease
// would get its whole TTL again. The caller must be a task of the client.
func (l *lease) revoke() <-chan struct{} {
	c, done := l.client, make(chan struct{})
	c.tasks.Go(func() {
		defer close(done)
		// A lease that is not known to be granted has no keys.
		for isNeeded := l.renewed.Load() != nil; isNeeded; {
			_, err := call(c.Ctx(), c, c.timeout, func(ctx context.Context) (any, error) {
				return pb.NewLeaseClient(c.ActiveConnection()).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: int64(l.id)}, grpc.WaitForReady(true))
			})
			isNeeded = c.shouldRetry(err) && c.Ctx().Err() == nil
		}
	})
	return done
}
