// The writes, the compare-and-swap counter, and the check of the term in their responses.
//
// No key below writePrefix is written twice, so the keys that exist at the end are the whole history.

package main

import (
	"context"
	"fmt"
	"log"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	writePrefix = "write/"
	counterKey  = "counter"
)

type write struct {
	key      string
	revision int64
}

type load struct {
	isStopping atomic.Bool
	lastKey    atomic.Int64
	term       atomic.Uint64

	// The mutex guards changes of the term, and the fields below while the writers run.
	mutex             sync.Mutex
	termRises         int
	acknowledged      []write
	counterValues     map[int]bool
	unknownIncrements int
}

func newLoad() *load {
	return &load{counterValues: map[int]bool{}}
}

func (l *load) run(c client) {
	writes := 0
	for ; !l.isStopping.Load(); time.Sleep(pace) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		if _, err := l.putNewKey(ctx, c); err == nil {
			writes++
			l.incrementCounter(ctx, c)
		}
		cancel()
	}
	requireProgress("writes through "+c.name, writes, 20)
}

// checkTerm compares a response's term with the highest that any client had seen before the request was sent.
func (l *load) checkTerm(c client, request string, before, term uint64) {
	if term < before {
		reportViolation("raft_term fell from %d to %d in a %s through %s", before, term, request, c.name)
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if term > l.term.Load() {
		l.term.Store(term)
		l.termRises++
	}
}

func (l *load) putNewKey(ctx context.Context, c client) (revision int64, err error) {
	key, term := fmt.Sprint(writePrefix, l.lastKey.Add(1)), l.term.Load()
	response, err := c.Put(ctx, key, "")
	if err != nil {
		return 0, err
	}
	l.checkTerm(c, "put", term, response.Header.RaftTerm)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.acknowledged = append(l.acknowledged, write{key, response.Header.Revision})
	return response.Header.Revision, nil
}

func parseCounter(found []*mvccpb.KeyValue) (value int, revision int64) {
	if len(found) == 0 {
		return 0, 0
	}
	value, err := strconv.Atoi(string(found[0].Value))
	if err != nil || int64(value) != found[0].Version {
		reportViolation("the counter is %q after %d writes", found[0].Value, found[0].Version)
	}
	return value, found[0].ModRevision
}

func (l *load) incrementCounter(ctx context.Context, c client) {
	term := l.term.Load()
	read, err := c.Get(ctx, counterKey)
	if err != nil {
		return
	}
	l.checkTerm(c, "get", term, read.Header.RaftTerm)
	value, revision := parseCounter(read.Kvs)
	isUnchanged := clientv3.Compare(clientv3.ModRevision(counterKey), "=", revision)
	term = l.term.Load()
	swap, err := c.Txn(ctx).If(isUnchanged).Then(clientv3.OpPut(counterKey, strconv.Itoa(value+1))).Commit()
	if err == nil {
		l.checkTerm(c, "transaction", term, swap.Header.RaftTerm)
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if err != nil {
		l.unknownIncrements++
	} else if swap.Succeeded {
		if l.counterValues[value+1] {
			reportViolation("two transactions raised the counter to %d", value+1)
		}
		l.counterValues[value+1] = true
	}
}

func (l *load) checkCounter(c client) {
	value, _ := parseCounter(c.mustGet(counterKey).Kvs)
	least, most := len(l.counterValues), len(l.counterValues)+l.unknownIncrements
	log.Printf("the counter is %d after %d acknowledged and %d unknown increments", value, least, l.unknownIncrements)
	if value < least || value > most {
		reportViolation("the counter is %d, expected %d to %d", value, least, most)
	}
	requireProgress("increments", least, 20)
}

// checkWrites checks that every acknowledged write was applied once. It returns all applied writes in order.
func (l *load) checkWrites(c client) []write {
	// A write with an unknown outcome may still be applied, so one last write marks the end of the history.
	end := retry("write the last key", func(ctx context.Context) (int64, error) { return l.putNewKey(ctx, c) })
	inOrder := clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortAscend)
	var history []write
	isApplied := map[write]bool{}
	for _, kv := range c.mustGet(writePrefix, clientv3.WithPrefix(), clientv3.WithRev(end), inOrder).Kvs {
		if kv.Version != 1 {
			reportViolation("the put of %s was applied %d times", kv.Key, kv.Version)
		}
		applied := write{string(kv.Key), kv.ModRevision}
		history = append(history, applied)
		isApplied[applied] = true
	}
	for _, acknowledged := range l.acknowledged {
		if !isApplied[acknowledged] {
			reportViolation("the acknowledged write %v is lost", acknowledged)
		}
	}
	log.Printf("%d writes sent, %d applied, %d acknowledged", l.lastKey.Load(), len(history), len(l.acknowledged))
	return history
}
