package growth

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
)

func TestTX13_EntriesPerCommitOnHotKeys(t *testing.T) {
	withCluster(t, 3, 6, nil, func(c *cluster) {
		const callers, accounts, length = 16, 10, time.Second
		c.settle(5 * time.Second)
		commits := make([]int, callers)
		var total, runs atomic.Int64
		done := c.count(func() {
			var running sync.WaitGroup
			for i := range callers {
				kv, random := c.client(), rand.New(rand.NewPCG(*seed, uint64(i)))
				running.Go(func() {
					for began := time.Now(); time.Since(began) < length; commits[i]++ {
						order := random.Perm(accounts)
						x, y := fmt.Sprint("account/", order[0]), fmt.Sprint("account/", order[1])
						if err := kv.Update(c.t.Context(), func(tx *client.Tx) error {
							runs.Add(1)
							_, err := tx.GetMany(x, y)
							tx.Put(x, nil)
							tx.Put(y, nil)
							return err
						}); err != nil {
							c.t.Error(err)
							return
						}
						total.Add(1)
					}
				})
			}
			running.Wait()
		})
		entries := spreadOf(done, func(w work) uint64 { return w.entries }).mean * float64(len(done)) / float64(total.Load())
		c.t.Logf("%d commits in %d runs, %d to %d per caller, %.2f entries each", total.Load(), runs.Load(), slices.Min(commits), slices.Max(commits), entries)
		if entries > 5.5 {
			c.t.Error("a commit may take at most 5.5 entries")
		}
	})
}

func TestTX13_ACommitThatIsOutdatedInTheQueueTakesNoEntry(t *testing.T) {
	withCluster(t, 3, 1, nil, func(c *cluster) {
		const applyTime = 20 * time.Millisecond
		c.settle(5 * time.Second)
		clients := []*client.Client{c.client(), c.client()}
		for _, kv := range clients { // opens the connections
			_, err := kv.Put(c.t.Context(), "x", nil)
			c.must(err)
		}
		for _, s := range c.Servers {
			s.SlowApply(applyTime)
		}
		var runs atomic.Int64
		done := c.count(func() {
			var running sync.WaitGroup
			for i, kv := range clients {
				running.Go(func() {
					if err := kv.Update(c.t.Context(), func(tx *client.Tx) error {
						runs.Add(1)
						_, err := tx.GetMany("x", "y")
						time.Sleep(time.Duration(i) * applyTime / 2) // the second commits while the first is in flight
						tx.Put("x", nil)
						tx.Put("y", nil)
						return err
					}); err != nil {
						c.t.Error(err)
					}
				})
			}
			running.Wait()
		})
		var entries uint64
		for _, w := range done {
			entries += w.entries
		}
		if runs.Load() != 3 || entries != 2 {
			c.t.Errorf("two commits took %d runs and %d entries, want 3 and 2", runs.Load(), entries)
		}
	})
}

// Any client can send these commits. The row cache does not decide about a key with a TTL.
func TestTX13_OutdatedCommitsDoNotTakeTurns(t *testing.T) {
	withCluster(t, 3, burstShards, nil, func(c *cluster) {
		const callers = 100
		kv := c.client()
		for shard, opts := range map[int][]client.WriteOption{0: nil, 1: {client.WithTTL(time.Hour)}, burstShards - 1: nil} {
			key := counterIn(shard)
			first, err := kv.Put(c.t.Context(), key, nil, opts...)
			c.must(err)
			var running sync.WaitGroup
			var won atomic.Int64
			began := time.Now()
			for i := range callers {
				running.Go(func() {
					own := fmt.Sprintf("{%s}%d", counterIn(2), i)
					txn := kv.Txn().If(client.VersionIs(key, first.Version)).Then(client.OpPut(key, nil, opts...), client.OpPut(own, nil))
					if r, err := txn.Commit(c.t.Context(), client.CrossSlot()); r.Succeeded {
						won.Add(1)
					} else if err != nil || r.FailedCompare != 1 {
						c.t.Errorf("%+v, %v", r, err)
					}
				})
			}
			running.Wait()
			if took := time.Since(began); won.Load() != 1 || took > callers*time.Millisecond { // a turn takes at least two syncs
				c.t.Errorf("shard %d: %d commits have succeeded in %v", shard, won.Load(), took)
			}
		}
	})
}

// forgetfulStream drops the answer to the first transaction that commits.
type forgetfulStream struct {
	grpc.ClientStream
	dropped *atomic.Bool
}

func (s forgetfulStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if frame, ok := m.(*kvv1.ServerFrame); ok && err == nil {
		frame.Answers = slices.DeleteFunc(frame.Answers, func(a *kvv1.Answer) bool { return len(a.Leaves) > 0 && !s.dropped.Swap(true) })
	}
	return err
}

func TestTX13_AnUpdateIsNotOutdatedByItsOwnWrites(t *testing.T) {
	withCluster(t, 3, burstShards, nil, func(c *cluster) {
		var dropped atomic.Bool
		intercept := func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			s, err := open(ctx, d, conn, method, opts...)
			return forgetfulStream{s, &dropped}, err
		}
		b, kv := newBurster(c.t, c.Cluster, 1, 0), c.client(client.WithDialOptions(grpc.WithStreamInterceptor(intercept)))
		c.must(updateCounter(c.within(time.Minute), kv, b.counter, counterIn(1)))
		if n := b.count(c.t); n != 1 || !dropped.Load() {
			c.t.Errorf("the counter is %d; an answer was dropped: %t", n, dropped.Load())
		}
	})
}
