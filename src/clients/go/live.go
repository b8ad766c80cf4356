package tenure

// This file keeps a value current, with its status. It must not know what the keys mean.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"
)

// A Live is a value that follows the store. It is the state at one revision, and stays as it is during an outage. It
// never gives up: after any error, it keeps trying until it is closed.
type Live[T any] struct {
	client *Client
	prefix string
	stop   func()

	mu    sync.Mutex
	value T
	// version counts the values. It is 0 until the first.
	version     int
	confirmedAt time.Time
	// Why the store cannot be followed, and why its present state is not used.
	outage, rejection error
	isClosed          bool
	// changed is closed and replaced whenever one of the fields above changes.
	changed chan struct{}
}

// Status says whether a [Live] value is current.
type Status struct {
	// Err is nil while the value follows the store. Otherwise it says why not: an outage, a refusal, or an [ErrInvalid]
	// for stored values that cannot be used, a configuration without keys, or a new store without the instances. An
	// outage shows within about 10 s.
	Err error
	// ConfirmedAt is when the value was last known to be the store's. It is zero for one from a cache file.
	ConfirmedAt time.Time
}

// Value returns the last good value. Callers share it, and must not change its maps and slices.
func (l *Live[T]) Value() T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.value
}

// Status says whether the value is current.
func (l *Live[T]) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Status{Err: cmp.Or(l.outage, l.rejection), ConfirmedAt: l.confirmedAt}
}

// Values yields the value, and then each new one, until ctx ends or l is closed. A slow loop skips to the newest.
func (l *Live[T]) Values(ctx context.Context) iter.Seq[T] {
	return func(yield func(T) bool) {
		for seen := 0; ; {
			l.waitUntil(ctx, func() bool { return l.version != seen })
			l.mu.Lock()
			value, version := l.value, l.version
			l.mu.Unlock()
			if version == seen || ctx.Err() != nil || !yield(value) {
				return
			}
			seen = version
		}
	}
}

// Close stops following the store. The last value stays. Closing the client does this too.
func (l *Live[T]) Close() { l.stop() }

// waitUntil also returns if ctx ends or l is closed. The condition runs under the lock.
func (l *Live[T]) waitUntil(ctx context.Context, condition func() bool) {
	for ctx.Err() == nil {
		l.mu.Lock()
		isOver, changed := l.isClosed || condition(), l.changed
		l.mu.Unlock()
		if isOver {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (l *Live[T]) change(f func()) {
	l.mu.Lock()
	before := cmp.Or(l.outage, l.rejection)
	f()
	after, isInUse := cmp.Or(l.outage, l.rejection), l.version > 0 && !l.isClosed
	close(l.changed)
	l.changed = make(chan struct{})
	l.mu.Unlock()

	// One line stands for a whole outage.
	isNew := before == nil || (after != nil && after.Error() != before.Error() && !errors.Is(after, ErrUnavailable))
	if isInUse && after != nil && isNew {
		l.client.log.Warn("tenure: keeping the last good value", "prefix", l.prefix, "error", after)
	} else if isInUse && after == nil && before != nil {
		l.client.log.Info("tenure: the value is current again", "prefix", l.prefix)
	}
}

// An emptyRule says when a prefix without keys replaces the last good value.
type emptyRule int

const (
	acceptNever emptyRule = iota
	acceptAlways
	acceptFromSameStore
)

// checkEmpty decides what an empty prefix means. It returns an error if the last good value must stay.
//
// A configuration needs keys unless the program says otherwise. A service may lose its last instance, but in a store
// that was replaced or set back, missing instances have not deregistered.
func checkEmpty(prefix string, rule emptyRule, isOtherStore bool) error {
	switch {
	case rule == acceptNever:
		return fmt.Errorf("%w: there are no keys below %q: check the prefix and the namespace, or set AllowEmpty", errBadValues, prefix)
	case rule == acceptFromSameStore && isOtherStore:
		return fmt.Errorf("%w: the store was replaced, and has no instances of the service", ErrInvalid)
	}
	return nil
}

// A decoder keeps the state of a prefix. It returns the value, and whether that differs from the last good one.
type decoder[T any] func(update) (value T, isNew bool, err error)

func startLive[T any](c *Client, prefix string, decode decoder[T]) (l *Live[T], err error) {
	l = &Live[T]{client: c, prefix: prefix, changed: make(chan struct{})}
	f := &follower{client: c, prefix: prefix}
	f.deliver = func(u update) {
		value, isNew, err := decode(u)
		l.change(func() {
			if l.outage, l.rejection = nil, err; err == nil && isNew {
				l.value, l.version = value, l.version+1
			}
		})
	}
	f.confirm = func(at time.Time) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.rejection == nil {
			l.confirmedAt = at
		}
	}
	f.reportOutage = func(err error) { l.change(func() { l.outage = err }) }
	l.stop, err = c.goUntilStopped(func(ctx context.Context) {
		for err := f.run(ctx); ctx.Err() == nil; err = f.run(ctx) {
			f.reportOutage(err)
			pause(ctx, 2*retryDelayMax)
		}
		l.change(func() { l.isClosed, l.outage = true, ErrClosed })
	})
	return l, err
}

// waitForFirstValue waits out an outage for the client's timeout, and no other error.
func (l *Live[T]) waitForFirstValue(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, l.client.timeout)
	defer cancel()
	l.waitUntil(limited, func() bool {
		return l.version > 0 || l.rejection != nil || (l.outage != nil && !l.client.shouldRetry(l.outage))
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.version > 0 {
		return nil
	}
	return cmp.Or(context.Cause(ctx), l.outage, l.rejection, l.client.timeoutError())
}
