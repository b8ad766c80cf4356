package tenure

// etcd's Watch is not used here. It reconnects silently, even to another store, and so cannot say whether it is current.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// A member that hangs, or a store that was replaced, hides a change of a single key for this long.
	keyWaitMax = 10 * time.Second
	// A follower reads the store's revision this often. The read may take as long, and so may its watch to get there.
	confirmInterval = 5 * time.Second
	listTimeoutMax  = 2 * time.Minute
	// A member that refuses watches is polled this often.
	relistDelayMax = 3 * time.Second
	// A live value is built anew for each update. If more responses than this are waiting, it gets them as one.
	responsesBeforeMerge = 16
	responsesWaitingMax  = 32
)

var errBehind = fmt.Errorf("%w: the member has stopped sending changes", ErrUnavailable)

// openWatch returns a stream that lasts until ctx ends, and has the changes after a revision.
func (c *Client) openWatch(ctx context.Context, after int64, targets ...clientv3.Op) (pb.Watch_WatchClient, error) {
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(clientv3.WithRequireLeader(ctx))
	if err != nil {
		return nil, err
	}
	for _, target := range targets {
		create := &pb.WatchCreateRequest{Key: target.KeyBytes(), RangeEnd: target.RangeBytes(), StartRevision: after + 1}
		// Recv has the reason if this fails.
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	}
	return stream, nil
}

// waitForChange returns when one of the keys may have changed after a revision, and at until if that is not zero.
func (c *Client) waitForChange(ctx context.Context, until time.Time, after int64, keys ...string) {
	timeout := keyWaitMax
	if !until.IsZero() {
		timeout = min(timeout, time.Until(until))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var targets []clientv3.Op
	for _, key := range keys {
		targets = append(targets, clientv3.OpGet(key))
	}
	stream, err := c.openWatch(ctx, after, targets...)
	for response := (*pb.WatchResponse)(nil); err == nil && !response.GetCanceled(); {
		if response, err = stream.Recv(); len(response.GetEvents()) > 0 {
			return
		}
	}
	// The member may refuse every watch.
	pause(ctx, retryDelayMax)
}

// readKey returns nil if there is no such key. It also returns the store's revision.
func (c *Client) readKey(ctx context.Context, timeout time.Duration, key string) (*mvccpb.KeyValue, *pb.ResponseHeader, error) {
	answer, err := call(ctx, c, timeout, func(ctx context.Context) (*clientv3.GetResponse, error) { return c.kv.Get(ctx, key) })
	if err != nil {
		return nil, nil, err
	}
	if len(answer.Kvs) == 0 {
		return nil, answer.Header, nil
	}
	return answer.Kvs[0], answer.Header, nil
}

// waitUntil returns once the key meets a condition, or ctx ends. It outlasts all errors.
func (c *Client) waitUntil(ctx context.Context, key string, condition func(*mvccpb.KeyValue) bool) {
	for ctx.Err() == nil {
		kv, header, err := c.readKey(ctx, c.timeout, key)
		switch {
		case err != nil:
			pause(ctx, retryDelayMax)
		case condition(kv):
			return
		default:
			c.waitForChange(ctx, time.Time{}, header.Revision, key)
		}
	}
}

// An update brings the keys below a prefix to their state at one revision.
type update struct {
	// A listing replaces all keys. The others are changes.
	isListing bool
	// Whether the listing is of a store that was set up anew or set back.
	isOtherStore bool
	events       []*mvccpb.Event
}

// A follower lists a prefix and watches it. It lists again after every interruption, which also covers compaction,
// restores and new stores.
type follower struct {
	client  *Client
	prefix  string
	deliver func(update)
	// confirm says that all has been delivered which the store had at that time.
	confirm      func(time.Time)
	reportOutage func(error)

	cluster     uint64
	revision    int64
	listTimeout time.Duration
}

// run returns when ctx ends, or the members refuse for good.
func (f *follower) run(ctx context.Context) error {
	for delay := retryDelay; ; delay = min(2*delay, relistDelayMax) {
		began := time.Now()
		err := explainDenial(f.listAndWatch(ctx), "the right to read %q", f.prefix)
		if time.Since(began) > confirmInterval {
			delay = retryDelay
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil && !f.client.shouldRetry(err) {
			return err
		}
		if err != nil {
			f.reportOutage(err)
		}
		pause(ctx, delay)
	}
}

func (f *follower) readHeader(ctx context.Context) (*pb.ResponseHeader, error) {
	// The prefix is the one key that the follower is sure to have the permission for.
	_, header, err := f.client.readKey(ctx, confirmInterval, cmp.Or(f.prefix, "\x00"))
	return header, err
}

func (f *follower) list(ctx context.Context) error {
	if _, err := f.readHeader(ctx); err != nil {
		return err
	}
	// The members answer, so a listing that times out is large, and gets more time.
	f.listTimeout = min(max(2*f.listTimeout, confirmInterval), listTimeoutMax)
	asked := time.Now()
	listed, err := call(ctx, f.client, f.listTimeout, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return f.client.kv.Get(ctx, f.prefix, clientv3.WithPrefix())
	})
	if err != nil {
		return err
	}
	listing := update{isListing: true, isOtherStore: f.revision > 0 && f.isOtherStore(listed.Header)}
	for _, kv := range listed.Kvs {
		listing.events = append(listing.events, &mvccpb.Event{Kv: kv})
	}
	f.cluster, f.revision, f.listTimeout = listed.Header.ClusterId, listed.Header.Revision, 0
	f.deliver(listing)
	f.confirm(asked)
	return nil
}

func (f *follower) isOtherStore(header *pb.ResponseHeader) bool {
	return header.ClusterId != f.cluster || header.Revision < f.revision
}

// listAndWatch returns nil if the watch has ended. The next listing shows whether that is an outage.
func (f *follower) listAndWatch(ctx context.Context) error {
	if err := f.list(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := f.client.openWatch(ctx, f.revision, clientv3.OpGet(f.prefix, clientv3.WithPrefix()))
	if err != nil {
		return nil
	}
	responses := make(chan *pb.WatchResponse, responsesWaitingMax)
	go func() {
		defer close(responses)
		for response, err := stream.Recv(); err == nil; response, err = stream.Recv() {
			responses <- response
		}
	}()
	defer func() {
		cancel()
		for range responses {
		}
	}()

	// The store's revision that the watch has yet to reach, and when that was asked for.
	wanted, asked := int64(0), time.Time{}
	for due := time.NewTimer(confirmInterval); ; {
		select {
		case response := <-responses:
			batch := []*pb.WatchResponse{response}
			if waiting := len(responses); waiting > responsesBeforeMerge {
				for range waiting {
					batch = append(batch, <-responses)
				}
			}
			if end := slices.IndexFunc(batch, f.endsWatch); end >= 0 {
				f.apply(batch[:end])
				return explainWatchEnd(batch[end])
			}
			f.apply(batch)
		case <-due.C:
			if wanted != 0 {
				return errBehind
			}
			asked = time.Now()
			header, err := f.readHeader(ctx)
			if err != nil || f.isOtherStore(header) {
				return err
			}
			if wanted = header.Revision; wanted > f.revision {
				_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
			}
			due.Reset(confirmInterval)
		}
		if wanted != 0 && f.revision >= wanted {
			f.confirm(asked)
			wanted = 0
		}
	}
}

func (f *follower) endsWatch(response *pb.WatchResponse) bool {
	return response == nil || response.Canceled || response.Header.GetClusterId() != f.cluster
}

func (f *follower) apply(responses []*pb.WatchResponse) {
	var events []*mvccpb.Event
	for _, response := range responses {
		if len(response.Events) > 0 {
			events = append(events, response.Events...)
			f.revision = events[len(events)-1].Kv.ModRevision
		} else if !response.Created {
			f.revision = max(f.revision, response.Header.Revision)
		}
	}
	if len(events) > 0 {
		f.deliver(update{events: events})
	}
}

// explainWatchEnd returns an error only for a namespace that was removed, which is not waited for as a missing one is.
func explainWatchEnd(last *pb.WatchResponse) error {
	if isMissingNamespace(last.GetCancelReason()) {
		return errors.New("tenure: the namespace was removed")
	}
	return nil
}
