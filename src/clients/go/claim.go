package tenure

// A claim is the key _tenure/KIND/NAME/LEASE, attached to its lease. Claims queue by their create revision, which is
// also the fencing token. The command line and the other libraries use the same keys.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

// NoWait makes a call fail with [ErrHeld] at once if somebody else has the name.
const NoWait time.Duration = -1

const (
	nameBytesMax = 256
	// Most locks are released sooner than this, and so need no watch on their key.
	watchDelay = 200 * time.Millisecond
)

var (
	errClaimDeleted = fmt.Errorf("%w: the claim was deleted", ErrFenced)
	errNotRenewed   = fmt.Errorf("%w: the lease could not be renewed in time", ErrFenced)
	errReleased     = fmt.Errorf("%w: it was released", ErrFenced)
	nameEscaper     = strings.NewReplacer("%", "%25", "/", "%2F")
)

// LockOptions are for [Client.Lock].
type LockOptions struct {
	// TTL is how long the lock outlives a holder that has died, in whole seconds from 2. The default is 15 s.
	TTL time.Duration
	// Wait limits the wait for the lock, but not the work. Zero waits for as long as the context lasts. See [NoWait].
	Wait time.Duration
	// Owner tells people who holds the lock. The default is HOST:PID.
	Owner string
}

// CampaignOptions are for [Client.Campaign].
type CampaignOptions struct {
	// TTL is how long the leadership outlives a leader that has died, in whole seconds from 2. The default is 15 s.
	TTL time.Duration
}

// Work is what runs while a claim is held. It must stop when ctx ends, which is at least a tenth of the TTL before the
// claim can expire. If the claim is lost, [context.Cause] is an [ErrFenced].
type Work func(ctx context.Context, claim *Claim) error

// A Claim is a lock or a leadership that is held.
type Claim struct {
	client            *Client
	lease             *lease
	name, prefix, key string
	token             int64
	// alive ends when the claim is lost or released.
	alive   context.Context
	lose    context.CancelCauseFunc
	keepers sync.WaitGroup
}

// Token returns the fencing token. Every later holder has a larger one, so other systems can reject an earlier holder.
func (c *Claim) Token() int64 { return c.token }

// Fence returns the condition that the claim is still held, for a transaction of your own. Guards accept it.
func (c *Claim) Fence() clientv3.Cmp {
	return clientv3.Compare(clientv3.CreateRevision(c.key), "=", c.token)
}

// Do runs the operations in one transaction if the claim is still held. Otherwise it returns [ErrFenced].
func (c *Claim) Do(ctx context.Context, ops ...clientv3.Op) (*clientv3.TxnResponse, error) {
	if err := c.checkHeld(); err != nil {
		return nil, err
	}
	return c.client.doFenced(ctx, c.Fence(), ops)
}

// Put writes a key if the claim is still held. Otherwise it returns [ErrFenced].
func (c *Claim) Put(ctx context.Context, key, value string) error {
	_, err := c.Do(ctx, clientv3.OpPut(key, value))
	return err
}

// checkHeld reads the clock, because after a pause of the process it may run before any timer does.
func (c *Claim) checkHeld() error {
	if c.lease.safeFor() <= 0 {
		c.lose(errNotRenewed)
	}
	return context.Cause(c.alive)
}

// Lock waits for the lock, runs work, and then releases the lock. It excludes `tenure lock NAME`.
//
// It returns the error of work. If the lock was lost before work returned, the error is also an [ErrFenced]. Without
// running work, it returns [ErrHeld] once the wait is over, and [ErrUnavailable] after an outage that outlasts the TTL.
func (c *Client) Lock(ctx context.Context, name string, options *LockOptions, work Work) error {
	o := orDefault(options)
	host, _ := os.Hostname()
	owner := cmp.Or(o.Owner, fmt.Sprintf("%s:%d", host, os.Getpid()))
	if !isValidName(owner) {
		return invalidf("Owner must be at most %d bytes of text without control characters", nameBytesMax)
	}
	ctx, end, err := c.beginTask(ctx)
	if err != nil {
		return err
	}
	defer end()
	var waitEnds time.Time
	if o.Wait != 0 {
		waitEnds = time.Now().Add(o.Wait)
	}
	for {
		claim, err := c.acquire(ctx, "locks", name, owner, o.TTL, waitEnds)
		if err == nil {
			workErr, loss := claim.runAndRelease(ctx, work)
			if loss != nil && !errors.Is(workErr, ErrFenced) {
				return errors.Join(loss, workErr)
			}
			return workErr
		}
		// A waiter that has lost its place queues again.
		mayWait := o.Wait == 0 || time.Now().Before(waitEnds)
		if ctx.Err() != nil || !mayWait || !(errors.Is(err, ErrFenced) || c.isRefusalTemporary(err)) {
			return err
		}
	}
}

// Campaign stands for election with a value, such as an address, and runs work whenever this process leads. It competes
// with `tenure elect NAME`.
//
// It stands again after an outage or a lost leadership, and if work returns [ErrFenced], [ErrUnavailable] or
// [ErrOutcomeUnknown]. If work returns anything else while it leads, Campaign resigns and returns that. It returns an
// error when ctx ends, or the members refuse it for good.
func (c *Client) Campaign(ctx context.Context, name, value string, options *CampaignOptions, work Work) error {
	ctx, end, err := c.beginTask(ctx)
	if err != nil {
		return err
	}
	defer end()
	for {
		claim, err := c.acquire(ctx, "elections", name, value, orDefault(options).TTL, time.Time{})
		if err == nil {
			workErr, loss := claim.runAndRelease(ctx, work)
			err = cmp.Or(loss, workErr)
		}
		if ctx.Err() != nil {
			return cmp.Or(err, context.Cause(ctx))
		}
		// work may also return the error of one of etcd's methods.
		code, _ := readStatus(err)
		isOutage := isAny(err, ErrUnavailable, ErrOutcomeUnknown) || (code == codes.Unavailable && isFromMember(err))
		if !isOutage && !errors.Is(err, ErrFenced) && !c.isRefusalTemporary(err) {
			return err
		}
		c.log.Warn("tenure: standing again", "election", name, "error", err)
		if !pause(ctx, 2*retryDelay) {
			return context.Cause(ctx)
		}
	}
}

func isValidName(name string) bool {
	return name != "" && len(name) <= nameBytesMax && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// acquire queues for the name, and returns once it is held. After an error, it leaves the queue. The error is ErrFenced
// if the claim was deleted or not renewed in time while it waited.
func (c *Client) acquire(ctx context.Context, kind, name, value string, ttl time.Duration, waitEnds time.Time) (*Claim, error) {
	if !isValidName(name) {
		return nil, invalidf("name %q: it must be 1 to %d bytes of text without control characters", name, nameBytesMax)
	}
	lease, err := c.newLease(ttl)
	if err != nil {
		return nil, err
	}
	if err := lease.grant(ctx); err != nil {
		return nil, err
	}
	prefix := "_tenure/" + kind + "/" + nameEscaper.Replace(name) + "/"
	claim := &Claim{client: c, lease: lease, name: name, prefix: prefix, key: fmt.Sprintf("%s%x", prefix, int64(lease.id))}
	// The claim is renewed until work has returned, even if the caller's context has ended.
	claim.alive, claim.lose = context.WithCancelCause(context.Background())
	claim.keepers.Go(func() { claim.lose(lease.keepAlive(claim.alive)) })
	claim.keepers.Go(func() {
		for lease.waitForAge(claim.alive, lease.ttl-lease.ttl/10) && claim.checkHeld() == nil {
		}
	})
	ctx, cancel := claim.untilLost(ctx)
	defer cancel()
	if err := claim.waitForTurn(ctx, value, waitEnds); err != nil {
		claim.release()
		return nil, explainDenial(err, "the right to take %s/%s", kind, name)
	}
	return claim, nil
}

// untilLost returns a context that also ends when the claim is lost.
func (c *Claim) untilLost(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	stop := context.AfterFunc(c.alive, func() { cancel(context.Cause(c.alive)) })
	return ctx, func() {
		stop()
		cancel(errReleased)
	}
}

// waitForTurn does not use the member's Lock and Campaign calls. Those leave the queue when their connection breaks.
func (c *Claim) waitForTurn(ctx context.Context, value string, waitEnds time.Time) error {
	commit := func(condition clientv3.Cmp, then, otherwise []clientv3.Op) (*clientv3.TxnResponse, error) {
		return call(ctx, c.client, c.client.timeout, func(ctx context.Context) (*clientv3.TxnResponse, error) {
			return c.client.Txn(withoutInheritedFences(ctx)).If(condition).Then(then...).Else(otherwise...).Commit()
		})
	}
	getFirst := clientv3.OpGet(c.prefix, clientv3.WithFirstCreate()...)
	answer, err := commit(clientv3.Compare(clientv3.CreateRevision(c.key), "=", 0),
		[]clientv3.Op{getFirst, clientv3.OpPut(c.key, value, clientv3.WithLease(c.lease.id))},
		[]clientv3.Op{getFirst, clientv3.OpGet(c.key)})
	if err != nil {
		return err
	}
	c.token = answer.Header.Revision
	if !answer.Succeeded {
		c.token = readResult(answer, 1).CreateRevision
	}
	getPrevious := clientv3.OpGet(c.prefix, append(clientv3.WithLastCreate(), clientv3.WithMaxCreateRev(c.token-1))...)
	for first := readResult(answer, 0); first != nil && string(first.Key) != c.key; {
		if !waitEnds.IsZero() && !time.Now().Before(waitEnds) {
			return &HeldError{Name: c.name, Owner: string(first.Value)}
		}
		answer, err := commit(c.Fence(), []clientv3.Op{getFirst, getPrevious}, nil)
		switch {
		case ctx.Err() == nil && c.client.shouldRetry(err):
			// The lease limits how long an outage is waited out.
			continue
		case err != nil:
			return err
		case !answer.Succeeded:
			return errClaimDeleted
		}
		if first = readResult(answer, 0); readResult(answer, 1) != nil {
			c.client.waitForChange(ctx, waitEnds, answer.Header.Revision, string(readResult(answer, 1).Key), c.key)
		}
	}
	return c.checkHeld()
}

// readResult returns the key that an operation of a transaction has read, or nil.
func readResult(answer *clientv3.TxnResponse, op int) *mvccpb.KeyValue {
	if found := answer.Responses[op].GetResponseRange().GetKvs(); len(found) > 0 {
		return found[0]
	}
	return nil
}

// runAndRelease runs work, and then releases the claim. loss is nil unless the claim was lost while work ran.
func (c *Claim) runAndRelease(ctx context.Context, work Work) (workErr, loss error) {
	defer c.release()
	c.keepers.Go(func() {
		if pause(c.alive, watchDelay) {
			c.client.waitUntil(c.alive, c.key, func(kv *mvccpb.KeyValue) bool { return kv.GetCreateRevision() != c.token })
			c.lose(errClaimDeleted)
		}
	})
	ctx, cancel := c.untilLost(ctx)
	defer cancel()
	workErr = work(ctx, c)
	return workErr, c.checkHeld()
}

func (c *Claim) release() {
	wasLost := c.alive.Err() != nil
	c.lose(errReleased)
	c.keepers.Wait()
	if revoked := c.lease.revoke(); !wasLost {
		waitFor(revoked, min(revokeWait, c.client.timeout))
	}
}
