package etcdload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ringfort/ringfort/tests/checker/revisions"
)

// What the clients of a recreated namespace count.
const (
	Recreations = "recreations"
	// ResumedAcross counts the watches that were resumed after a recreation, and refused as compacted.
	ResumedAcross = "watches resumed across a recreation"
	CheckedCaches = "checked caches"
)

// Operator changes a namespace. Its calls may fail, with or without an effect.
type Operator struct {
	// Remove takes a random number, by which it chooses a node and a way.
	Remove func(ctx context.Context, choice int) error
	// Create accepts a namespace that exists.
	Create func(ctx context.Context, choice int) error
}

// Recreated is the clients of a namespace that an operator keeps removing and creating. No write may repeat a
// revision (NS7), and a cache that follows a watch must be right until it is told of a compaction (EW1, EW5).
type Recreated struct {
	load     *Load
	operator Operator
	caches   []*cache
	counts   revisions.Counts // guarded by Load.mu
}

// cache is what a client such as a controller of Kubernetes knows.
type cache struct {
	values   map[string]string
	revision int64        // 0 while it has to list
	verified atomic.Int64 // the last revision at which the namespace had equal values
}

// StartRecreated begins the work in a namespace that exists.
func StartRecreated(o Options, operator Operator) (*Recreated, error) {
	l, err := connect(o)
	if err != nil {
		return nil, err
	}
	r := &Recreated{load: l, operator: operator, counts: make(revisions.Counts)}
	var working context.Context
	working, l.stopWork = context.WithCancel(l.ctx)
	for range 2 {
		c := l.newClient(working)
		l.workers.Go(func() {
			for c.rest(10*time.Millisecond, 200*time.Millisecond) {
				_, _ = r.write(c, c.anyNode()) // faults and removals make it fail
			}
		})
	}
	c := l.newClient(working)
	l.workers.Go(func() { r.recreate(c) })
	for i := range 3 {
		c, known := l.newClient(l.ctx), new(cache)
		r.caches = append(r.caches, known)
		l.watchers.Go(func() { r.keep(c, known, i > 0) })
	}
	return r, nil
}

func (r *Recreated) count(what string) {
	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	r.counts[what]++
}

func (r *Recreated) fail(format string, args ...any) {
	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	r.load.failed = errors.Join(r.load.failed, fmt.Errorf("at %v: %s", r.load.o.Now(), fmt.Sprintf(format, args...)))
}

func (r *Recreated) recreate(c *client) {
	for c.rest(300*time.Millisecond, 1500*time.Millisecond) {
		removed := c.operate(r.operator.Remove) == nil
		c.rest(0, 300*time.Millisecond)
		for c.operate(r.operator.Create) != nil {
			if !c.rest(0, retryPause) {
				return
			}
		}
		if removed {
			r.count(Recreations)
		}
	}
}

func (c *client) operate(call func(context.Context, int) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	return call(ctx, c.rng.Int())
}

// write changes two keys in one transaction, and returns its revision.
func (r *Recreated) write(c *client, node int) (int64, error) {
	txn := new(pb.TxnRequest)
	for _, prefix := range []string{"a/", "b/"} {
		put := &pb.PutRequest{Key: fmt.Append(nil, prefix, c.rng.IntN(8)), Value: fmt.Append(nil, c.unique.Add(1))}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	c.mu.Lock()
	newest := c.newest
	c.mu.Unlock()
	op := c.callOn(node, txn, callTimeout)
	if op.Err == nil && op.Revision() <= newest {
		r.fail("a write has revision %d, although %d was given out before it began", op.Revision(), newest)
	}
	return op.Revision(), op.Err
}

// list returns all keys at a revision, or at present for 0.
func (c *client) list(revision int64) (map[string]string, int64, error) {
	op := c.callOn(c.anyNode(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision}, callTimeout)
	if op.Err != nil {
		return nil, 0, op.Err
	}
	values := make(map[string]string)
	for _, kv := range op.Response.(*pb.RangeResponse).Kvs {
		values[string(kv.Key)] = string(kv.Value)
	}
	return values, op.Revision(), nil
}

// keep maintains a cache. One that roams may be away while the namespace is replaced.
func (r *Recreated) keep(c *client, known *cache, roams bool) {
	var listedAfter int // so many recreations
	for c.rest(0, retryPause) {
		c.mu.Lock()
		recreations := r.counts[Recreations]
		c.mu.Unlock()
		if known.revision == 0 {
			known.values, known.revision, _ = c.list(0) // after a failure, the next round lists again
			listedAfter = recreations
			continue
		}
		ctx, cancel := context.WithCancel(c.ctx)
		leave := time.AfterFunc(c.between(100*time.Millisecond, time.Second), cancel)
		if !roams {
			leave.Stop()
		}
		resumed := known.revision
		r.follow(ctx, c, known)
		leave.Stop()
		cancel()
		if known.revision == 0 && recreations > listedAfter && known.verified.Load() <= resumed {
			r.count(ResumedAcross)
		}
		if roams && c.oneIn(2) && c.final.Load() == 0 {
			c.rest(0, 2*time.Second)
		}
	}
}

// follow applies events until the watch ends. Only a compaction makes the cache list again.
func (r *Recreated) follow(ctx context.Context, c *client, known *cache) {
	stream, err := pb.NewWatchClient(c.conns[c.anyNode()]).Watch(ctx)
	if err != nil {
		return
	}
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: known.revision + 1}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) // Recv has the error
	for {
		res, err := stream.Recv()
		if res.GetCompactRevision() != 0 {
			known.revision = 0
		}
		if err != nil || res.Canceled {
			return
		}
		for _, e := range res.Events {
			if e.Type != mvccpb.Event_PUT || e.Kv.ModRevision > known.revision+1 {
				r.fail("a watcher at revision %d gets the event {%v}", known.revision, e)
			}
			known.values[string(e.Kv.Key)] = string(e.Kv.Value)
			known.revision = e.Kv.ModRevision
		}
		r.verify(c, known)
	}
}

// verify compares a cache with the namespace, unless a fault or a removal prevents that.
func (r *Recreated) verify(c *client, known *cache) {
	values, _, err := c.list(known.revision)
	if err != nil {
		return
	}
	if !maps.Equal(values, known.values) {
		r.fail("a watcher has missed changes: at revision %d it has %v, and the namespace has %v", known.revision, known.values, values)
		known.values = values
	}
	known.verified.Store(known.revision)
	r.count(CheckedCaches)
}

// Stop ends all work but the watches.
func (r *Recreated) Stop() { r.load.Stop() }

// Settle follows Stop and the end of the faults. It waits until all caches have verified a write.
func (r *Recreated) Settle(ctx context.Context) error {
	l := r.load
	c := l.newClient(l.ctx)
	defer l.cancel()
	stop := context.AfterFunc(ctx, l.cancel)
	defer stop()
	return c.await("a cache is stuck", func() error {
		if err := c.operate(r.operator.Create); err != nil {
			return err
		}
		revision, err := r.write(c, c.anyNode())
		if err != nil {
			return err
		}
		l.final.CompareAndSwap(0, revision)
		for _, known := range r.caches {
			if verified := known.verified.Load(); verified < l.final.Load() {
				return fmt.Errorf("it has verified revision %d of %d", verified, revision)
			}
		}
		return nil
	})
}

// Close ends all clients, and returns what they have counted and found.
func (r *Recreated) Close() (revisions.Counts, error) {
	err := r.load.Close()
	return r.counts, err
}
