package verify

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
)

// ErrNothing says that nothing can be had from a node: it does not answer, or has no
// such replica.
var ErrNothing = errors.New("not available")

// replicaTry is one replica in one attempt.
type replicaTry struct {
	life  context.Context
	end   context.CancelFunc
	watch Watch
	taken Taken
	err   error
}

// come waits until the replica came to the entry.
func (t *replicaTry) come(timeout time.Duration) error {
	late := time.AfterFunc(timeout, t.end)
	err := t.watch.Taken()
	if !late.Stop() && t.life.Err() != nil {
		return fmt.Errorf("the replica did not reach the verification entry within %s", timeout)
	}
	return err
}

// attempt has the replicas hash one range, and fills in their tries. It skips those that have an
// error already. An error of its own means that no entry is known to have been written.
func attempt(ctx context.Context, c Replicas, shard Shard, from uint32, tries []replicaTry, timeout time.Duration) error {
	id := c.NewID()
	for i := range tries {
		tries[i].life, tries[i].end = context.WithCancel(ctx)
		defer tries[i].end() // nobody hashes for us any longer
	}
	each := func(do func(Replica, *replicaTry) error) {
		fanout.Each(fanout.AtOnce, shard.Replicas, func(i int, r Replica) {
			if t := &tries[i]; t.err == nil {
				t.err = do(r, t)
			}
		})
	}
	each(func(r Replica, t *replicaTry) (err error) {
		t.watch, err = c.Watch(t.life, shard, from, r, id)
		return err
	})
	if shard.Leader == "" {
		return errors.New("the shard has no serving leader")
	}
	if err := c.Propose(ctx, shard.ID, shard.Leader, id); err != nil {
		// The entry may come all the same; another attempt has another id.
		return err
	}
	each(func(_ Replica, t *replicaTry) error { return t.come(timeout) })
	// Hashing takes as long as it takes.
	each(func(_ Replica, t *replicaTry) (err error) {
		t.taken, err = t.watch.Hashed()
		return err
	})
	return nil
}

// result compares what there is; with a problem nothing was taken.
func (s Shard) result(tries []replicaTry, problem error) Result {
	out := Result{Shard: s.ID, Result: Equal, Attempts: 1, Replicas: []ReplicaResult{}}
	if problem != nil {
		out.Result, out.Problem = Incomplete, problem.Error()
	}
	var first *Taken
	different := false
	for i := range tries {
		r, t := s.Replicas[i], &tries[i]
		told := ReplicaResult{Replica: r.ID, Node: r.Node, NodeID: r.NodeID}
		if t.err == nil && problem == nil && first != nil && t.taken.Index != first.Index {
			t.err = fmt.Errorf("internal error: the replica was hashed at index %d and another at %d", t.taken.Index, first.Index)
		}
		switch {
		case t.err != nil:
			told.Problem = t.err.Error()
			out.Result = Incomplete
		case problem == nil:
			told.Hash, told.Keys, told.Bytes = fmt.Sprintf("%016x", t.taken.Hash), t.taken.Keys, t.taken.Bytes
			told.IndexDamaged = t.taken.IndexDamaged
			if first == nil {
				first, out.Index = &t.taken, t.taken.Index
			}
			different = different || !t.taken.sameData(*first)
		}
		out.Replicas = append(out.Replicas, told)
	}
	if different {
		out.Result = Different
	}
	return out
}
