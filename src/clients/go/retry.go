package tenure

// This file decides what to do about a failed request, by the table "When a request fails" in docs/guarantees.md. It
// must not know what the request is for.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	retryDelay    = 100 * time.Millisecond
	retryDelayMax = time.Second
	// Enough to update a password's file, or to add the users and namespaces of a new store.
	refusalPatience   = 30 * time.Second
	attemptTimeoutMin = 3 * time.Second
)

// outcomes says how the members have treated a client.
type outcomes struct {
	sync.Mutex
	wasServed bool
	// The first refusal since a request was last served.
	refusedAt time.Time
	// What has failed since then. etcd's client reports only that the time has run out.
	lastFailure error
}

func (c *Client) recordFailure(err error) {
	c.outcomes.Lock()
	defer c.outcomes.Unlock()
	c.outcomes.lastFailure = err
}

func (c *Client) recordOutcome(err error) {
	h := &c.outcomes
	h.Lock()
	defer h.Unlock()
	if err == nil {
		h.wasServed, h.refusedAt, h.lastFailure = true, time.Time{}, nil
	} else if isAny(err, errLoginRefused, ErrNoNamespace) && h.refusedAt.IsZero() {
		h.refusedAt = time.Now()
	}
}

// isRefusalTemporary is false until a member has served the client, so that wrong settings fail at once.
func (c *Client) isRefusalTemporary(err error) bool {
	h := &c.outcomes
	h.Lock()
	defer h.Unlock()
	mayChange := errors.Is(err, ErrNoNamespace) || (errors.Is(err, errLoginRefused) && !c.credentials.isFixedToken)
	return mayChange && h.wasServed && (h.refusedAt.IsZero() || time.Since(h.refusedAt) < refusalPatience)
}

func (c *Client) shouldRetry(err error) bool {
	return errors.Is(err, ErrUnavailable) || c.isRefusalTemporary(err)
}

func (c *Client) timeoutError() error {
	c.outcomes.Lock()
	defer c.outcomes.Unlock()
	if c.outcomes.lastFailure == nil {
		return fmt.Errorf("%w: no member has answered in time", ErrUnavailable)
	}
	return fmt.Errorf("%w: no member has served the call in time: %v", ErrUnavailable, c.outcomes.lastFailure)
}

// call repeats a request until it is served or refused, or the timeout has passed. If ctx ends, it returns its cause.
func call[T any](ctx context.Context, c *Client, timeout time.Duration, request func(context.Context) (T, error)) (T, error) {
	// Without this, a member that is cut off would keep the request until it times out.
	limited, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), timeout)
	defer cancel()
	for delay := retryDelay; ; delay = min(2*delay, retryDelayMax) {
		attempt, cancel := context.WithTimeout(limited, max(timeout/2, attemptTimeoutMin))
		suspicion := c.dialer.suspectIfSlow(c.ActiveConnection())
		answer, err := request(attempt)
		suspicion.Stop()
		cancel()
		err = classify(err)
		c.recordOutcome(err)
		switch {
		case !c.shouldRetry(err):
			return answer, err
		case pause(limited, delay):
			continue
		case ctx.Err() != nil:
			return answer, context.Cause(ctx)
		case errors.Is(err, ErrUnavailable):
			return answer, c.timeoutError()
		}
		return answer, err
	}
}

// pause waits for about that long, so that clients which have failed together do not return together. It returns false
// if ctx has ended.
func pause(ctx context.Context, about time.Duration) bool {
	waitFor(ctx.Done(), about/2+rand.N(about))
	return ctx.Err() == nil
}
