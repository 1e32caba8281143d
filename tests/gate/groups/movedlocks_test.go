package groups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// A snapshot replaces each lock by a copy. The end of the original must not count as its resolve.
func TestTX5_AReadGoesOnWaitingWhenItsLockIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "old")
		resolve := storetest.Prepare(t, g, 1, storetest.PutOp("a", "new"))
		read := storetest.Ask(g, replica.ReadSpec{}, "a", time.Second)
		storetest.WantWaiting(t, read)

		// Installing a real snapshot takes longer than a read waits. The apply loop is idle.
		reloaded, _, err := state.Load(statedb.Read(g.Engine().State()), storetest.WholeRing.From)
		if err != nil {
			t.Fatal(err)
		}
		g.Locks().Replace(reloaded, func() {})
		g.Locks().Replace(g.Machine(), func() {})
		storetest.WantWaiting(t, read)
		storetest.MustDo(t, g, resolve, state.Applied)
		storetest.WantValue(t, read, "new")
	})
}

// The reads wait for one lock while a merge brings in another, which they have not looked for.
func TestTX5_AWaitingReadDoesNotSeeKeysThatAMergeBringsIn(t *testing.T) {
	for name, cached := range map[string]bool{"from the database": false, "from the row cache": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 1)
				c.Create(storetest.Record(2, storetest.Lower, 1), storetest.Record(3, storetest.Upper, 1))
				left, right, low, high := c.Leader(2), c.Leader(3), storetest.KeyIn(storetest.Lower), storetest.KeyIn(storetest.Upper)
				storetest.MustPut(t, right, high, "old")
				storetest.Prepare(t, right, 1, storetest.PutOp(high, "new"))
				resolve := storetest.Prepare(t, left, 2, storetest.PutOp(low, "new"))
				merge := state.Merge{Step: state.MergeFreeze, Left: left.Record(), Right: right.Record()}
				if _, err := c.TakeStep(merge, time.Second); err != nil {
					t.Fatal(err)
				}
				if err := storetest.StoreOf(left).MergeReady(t.Context(), merge); err != nil {
					t.Fatal(err)
				}

				read, scan := make(chan storetest.Answer, 1), make(chan error, 1)
				left.Get(&replica.Read{
					Keys: [][]byte{[]byte(low), []byte(high)}, Deadline: time.Now().Add(time.Second),
					Done: func(values []replica.Value, _ uint64, err error) { read <- storetest.Answer{Values: values, Err: err} },
				})
				go func() {
					view, err := left.View(t.Context(), replica.ReadSpec{Range: new(replica.KeyRange)})
					if err == nil {
						view.Close()
					}
					scan <- err
				}()
				c.Await("both reads wait", time.Second, func() bool {
					waits, _ := storetest.StoreOf(left).Options().Locks.Waits()
					return waits == 2
				})
				merge.Step = state.MergeCommit
				if _, err := c.TakeStep(merge, time.Second); err != nil {
					t.Fatal(err)
				}
				if cached {
					storetest.WantValue(t, storetest.Ask(left, replica.ReadSpec{Level: replica.Any}, high, time.Second), "old")
				}
				storetest.MustDo(t, left, resolve, state.Applied)

				if a := <-read; a.Err != nil || storetest.ValuesOf(a) != "new" || !a.Values[1].WrongShard {
					t.Errorf("the read got %+v, %v", a.Values, a.Err)
				}
				if err := <-scan; kverr.KindOf(err) != kverr.Unavailable {
					t.Errorf("the scan got %v", err)
				}
			})
		})
	}
}

// The put of b may follow the transaction that locks a, so new b and old a are not one moment.
func TestTX5_AReadReportsALockThatWasTakenWhileItWaited(t *testing.T) {
	for locked, want := range map[string]bool{"a": true, "other": false} {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 1)
			c.Create(storetest.Record(2, storetest.WholeRing, 1))
			g := c.Leader(2)
			resolve := storetest.Prepare(t, g, 1, storetest.PutOp("c", "new"))
			done := make(chan storetest.Answer, 1)
			read := &replica.Read{
				Keys: [][]byte{[]byte("a"), []byte("b"), []byte("c")}, WantLocks: true, Deadline: time.Now().Add(time.Second),
				Done: func(_ []replica.Value, _ uint64, err error) { done <- storetest.Answer{Err: err} },
			}
			g.Get(read)
			storetest.WantWaiting(t, done)
			storetest.Prepare(t, g, 2, storetest.PutOp(locked, "new"))
			storetest.MustPut(t, g, "b", "new")
			storetest.MustDo(t, g, resolve, state.Applied)
			if a := <-done; a.Err != nil || read.LockedMeanwhile != want {
				t.Errorf("with a lock on %s: %t, %v", locked, read.LockedMeanwhile, a.Err)
			}
		})
	}
}
