// Watches that must see every write exactly once and in order.
//
// Only a watch that requires a leader may end, and only with ErrNoLeader. All other resuming is left to etcd's client.

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var noLeaderEndings atomic.Int64

type watcher struct {
	name     string
	hasEnded atomic.Bool
	mutex    sync.Mutex
	events   []write
}

func startWatcher(c client, requiresLeader bool) *watcher {
	w := &watcher{name: fmt.Sprintf("the watch through %s (requires a leader: %t)", c.name, requiresLeader)}
	ctx := context.Background()
	if requiresLeader {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	go func() {
		err := w.recordEvents(ctx, c)
		for requiresLeader && errors.Is(err, rpctypes.ErrNoLeader) {
			noLeaderEndings.Add(1)
			time.Sleep(pace)
			err = w.recordEvents(ctx, c)
		}
		reportViolation("%s ended: %v", w.name, err)
		w.hasEnded.Store(true)
	}()
	return w
}

func (w *watcher) listEvents() []write {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.events
}

// recordEvents watches from the revision after the last event, and returns the reason why the watch ended.
func (w *watcher) recordEvents(ctx context.Context, c client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next := int64(1)
	if events := w.listEvents(); len(events) > 0 {
		next = events[len(events)-1].revision + 1
	}
	for response := range c.Watch(ctx, writePrefix, clientv3.WithPrefix(), clientv3.WithRev(next)) {
		if err := response.Err(); err != nil {
			return err
		}
		w.mutex.Lock()
		for _, event := range response.Events {
			w.events = append(w.events, write{string(event.Kv.Key), event.Kv.ModRevision})
		}
		w.mutex.Unlock()
	}
	return errors.New("its channel closed without an error")
}

func (w *watcher) checkEvents(history []write, deadline time.Time) {
	for len(w.listEvents()) < len(history) && !w.hasEnded.Load() && time.Now().Before(deadline) {
		time.Sleep(pace)
	}
	events := w.listEvents()
	for at, event := range events {
		if at < len(history) && event != history[at] {
			reportViolation("%s saw %v instead of %v", w.name, event, history[at])
			return
		}
		if at > 0 && event.revision <= events[at-1].revision {
			reportViolation("%s saw %v after %v", w.name, event, events[at-1])
			return
		}
	}
	if len(events) < len(history) {
		reportViolation("%s saw only %d of %d writes", w.name, len(events), len(history))
	}
}
