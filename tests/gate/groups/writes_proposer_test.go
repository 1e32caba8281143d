package groups

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A new leader takes writes at once, and they wait until it is ready.
func TestWritesWaitForANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n := c.Nodes[storetest.NodeID(2)]
		var armed atomic.Bool
		held, goOn := make(chan struct{}), make(chan struct{})
		n.Stop()
		n.Tune = func(o *raftstore.Options) {
			o.Hooks.BeforeApply = func(shardmap.ShardID) {
				if armed.CompareAndSwap(true, false) {
					close(held)
					<-goOn
				}
			}
		}
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		if storetest.StoreOf(old) == n.Store {
			t.Fatal("the test needs node 2 to follow")
		}
		storetest.MustPut(t, old, "a", "1")
		c.Agree(2)
		armed.Store(true)
		if err := old.TransferLeadership(t.Context(), n.ID); err != nil {
			t.Fatal(err)
		}
		<-held // the first entry of its term is being applied
		answered := make(chan error, 1)
		go func() {
			_, err := storetest.Put(n.Group(2), "a", "2")
			answered <- err
		}()
		synctest.Wait()
		if n.Group(2).Role().Serves() || len(answered) != 0 {
			t.Errorf("serves: %t, answers: %d", n.Group(2).Role().Serves(), len(answered))
		}
		close(goOn)
		if err := <-answered; err != nil {
			t.Error(err)
		}
		storetest.MustGet(t, n.Group(2), "a", "2")
	})
}
