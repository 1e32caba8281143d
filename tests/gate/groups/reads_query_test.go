package groups

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func TestP9_ExpensiveReadsTakeFewWorkersAndDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		if _, err := storetest.Do(g, storetest.OnJobs("rpush", slices.Repeat([][]byte{{'x'}}, reads.CheapSteps)...)); err != nil {
			t.Fatal(err)
		}
		// Each read keeps its worker until the gate opens, as if it took that long.
		gate := make(chan struct{})
		read := func(op state.Op, served *atomic.Int32) {
			g.Get(&replica.Read{
				Keys: [][]byte{op.Key}, Commands: [][]byte{op.Value}, Deadline: time.Now().Add(time.Second),
				Done: func(values []replica.Value, _ uint64, err error) {
					if err != nil || values[0].Verdict != state.Applied {
						t.Errorf("a read got %v, %v", values, err)
					}
					served.Add(1)
					<-gate
				},
			})
			synctest.Wait()
		}
		var expensive, cheap atomic.Int32
		workers := int32(storetest.StoreOf(g).Options().ReadWorkers)
		for range workers {
			read(storetest.OnJobs("lrange", []byte("0"), []byte("-1")), &expensive)
		}
		read(storetest.OnJobs("llen"), &cheap)
		if expensive.Load() != workers/reads.ExpensiveReadShare || cheap.Load() != 1 {
			t.Errorf("%d expensive reads and %d cheap ones have a worker", expensive.Load(), cheap.Load())
		}
		close(gate)
		synctest.Wait()
		if expensive.Load() != workers {
			t.Errorf("%d of %d expensive reads were served", expensive.Load(), workers)
		}
	})
}

func TestAReadThatWaitsTooLongBehindExpensiveOnesSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		if _, err := storetest.Do(g, storetest.OnJobs("rpush", slices.Repeat([][]byte{{'x'}}, reads.CheapSteps)...)); err != nil {
			t.Fatal(err)
		}
		read := func(done func(error)) {
			op := storetest.OnJobs("lrange", []byte("0"), []byte("-1"))
			g.Get(&replica.Read{
				Keys: [][]byte{op.Key}, Commands: [][]byte{op.Value}, Deadline: time.Now().Add(time.Second),
				Done: func(_ []replica.Value, _ uint64, err error) { done(err) },
			})
			synctest.Wait()
		}
		gate := make(chan struct{})
		defer close(gate)
		for range storetest.StoreOf(g).Options().ReadWorkers / reads.ExpensiveReadShare {
			read(func(error) { <-gate })
		}
		late := make(chan error, 1)
		read(func(err error) { late <- err })
		if err := <-late; kverr.KindOf(err) != kverr.Overloaded || !strings.Contains(err.Error(), "behind other large reads") {
			t.Errorf("got %v", err)
		}
	})
}
