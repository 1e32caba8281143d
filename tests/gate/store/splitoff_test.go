package store

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A shard that was just split off is quarantined, for a damaged block in an old table say, before its
// record is durable. The power fails. The node has to start all the same, without that replica.
func TestANodeStartsWithAQuarantinedSplitOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		c.Split(2, 3, storetest.Half)
		c.Agree(2)
		c.Agree(3)
		n := c.Nodes[storetest.NodeID(3)]
		n.Store.Quarantine(n.Group(3), kverr.New(kverr.Internal, "a test has found it damaged"))
		n.Crash()
		n.MayDie = true
		for i := range 2 {
			n.Start()
			time.Sleep(5 * time.Second)
			select {
			case err := <-n.Died:
				t.Errorf("start %d: the process ends: %v", i, err)
			default:
			}
			if q := n.Store.Quarantined(); len(q) != 1 {
				t.Errorf("start %d: quarantined: %+v", i, q)
			}
			n.Crash()
		}
		n.Start()
	})
}

// The shard that was split moves away from a node while that is down. What was split off has not: its
// replica there has its log, and is needed.
func TestASplitOffComesBackWithoutTheShardThatWasSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		c.Split(2, 3, storetest.Half)
		c.MembersAgree(3)
		high := storetest.KeyIn(storetest.Upper)
		storetest.MustPut(t, c.Leader(3), high, "v")
		c.MembersAgree(3)
		leads := c.Leader(3).Node()
		var n *storetest.Node
		for i := 1; i <= 3; i++ {
			if id := storetest.NodeID(i); id != leads && id != c.Leader(2).Node() {
				n = c.Nodes[id]
			}
		}
		old, _ := c.Leader(2).Record().On(n.ID)
		n.Crash()
		c.Isolate(n.ID, true) // what is sent to it meanwhile would wait for it
		if err := c.Nodes[storetest.NodeID(4)].Store.CreateBlank(t.Context(), c.Leader(2).Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.Change(2, group.MemberChange{Learn: shardmap.Replica{ID: 900, Node: storetest.NodeID(4)}})
		c.Change(2, group.MemberChange{Promote: 900})
		c.Change(2, group.MemberChange{Remove: old.ID})
		time.Sleep(20 * time.Second)
		c.Isolate(n.ID, false)
		n.Start()
		time.Sleep(30 * time.Second)
		if _, runs := n.Store.Group(3); !runs {
			t.Errorf("30 s after its start node %s, a voter of shard 3, does not run it", n.ID.Short())
		}
		c.Isolate(leads, true) // one of three is lost
		time.Sleep(30 * time.Second)
		led := false
		for id, other := range c.Nodes {
			if g, runs := other.Store.Group(3); runs && id != leads && g.Status().Ready {
				led = true
			}
		}
		if !led {
			t.Error("shard 3 has no leader, with two of its three nodes up and whole")
		}
		if err := n.Store.Retire(t.Context(), 2, old.ID); err != nil { // as node/membership/replicas does
			t.Error(err)
		}
		if q := n.Store.Quarantined(); len(q) > 0 {
			t.Errorf("for ever out of service: %+v", q)
		}
	})
}

// A damaged replica is quarantined, and the power fails. What was split off it is sound.
func TestAQuarantineLeavesWhatWasSplitOffAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		c.Split(2, 3, storetest.Half)
		c.Agree(3)
		n := c.Nodes[storetest.NodeID(3)]
		cut := n.CutPowerAt(failpoint.QuarantineNoted, 0, 1)
		n.Store.Quarantine(n.Group(2), kverr.New(kverr.Internal, "a test has found it damaged"))
		cut.Restart()
		if q := n.Store.Quarantined(); len(q) != 1 {
			t.Errorf("quarantined: %+v", q)
		}
	})
}

// What was split off is damaged. The shard that was split can leave the node all the same.
func TestADamagedSplitOffKeepsNobodyHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		c.Split(2, 3, storetest.Half)
		c.Agree(3)
		n := c.Nodes[storetest.NodeID(3)]
		id := n.Group(2).Replica()
		b := n.Store.Engine().State().NewBatch()
		if err := errors.Join(b.Set(state.RecordKey(storetest.Half), []byte{1}), b.Commit(), b.Close()); err != nil {
			t.Fatal(err)
		}
		n.Store.Quarantine(n.Group(3), kverr.New(kverr.Internal, "a test has found it damaged"))
		for range 2 {
			if err := n.Store.Retire(t.Context(), 2, id); err != nil {
				t.Error(err)
			}
		}
	})
}

// A node that had only the first of two splits gets the shard as a snapshot from after both. node/membership/replicas
// wants the first one durable everywhere before the second; here nobody does.
func TestTwoSplitsWhileANodeIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		a := c.Leader(2)
		c.Split(2, 3, storetest.Half)
		c.Agree(3)
		n := c.Nodes[storetest.NodeID(3)]
		if storetest.StoreOf(a) == n.Store || storetest.StoreOf(c.Leader(3)) == n.Store {
			n = c.Nodes[storetest.NodeID(2)]
		}
		if storetest.StoreOf(a) == n.Store || storetest.StoreOf(c.Leader(3)) == n.Store {
			n = c.Nodes[storetest.NodeID(1)]
		}
		if _, found, err := n.Store.Engine().DurableApplied(3, storetest.Half); err != nil || found {
			t.Fatal("the first split is durable already: the test proves nothing", err)
		}
		n.Crash()
		c.Isolate(n.ID, true) // what is sent to it meanwhile would wait for it
		rec := c.Leader(2).Record()
		if err := c.Leader(2).Split(t.Context(), rec, storetest.ChildOf(rec, 4, storetest.Half/2)); err != nil {
			t.Fatal(err)
		}
		low := storetest.KeyIn(shardmap.Arc{From: 0, To: storetest.Half / 2})
		for i := range 300 {
			storetest.MustPut(t, c.Leader(2), low, strings.Repeat(".", 1024)+fmt.Sprint(i))
		}
		var other shardmap.NodeID
		for id := range c.Nodes {
			if id != n.ID && id != c.Leader(2).Node() {
				other = id
			}
		}
		if err := c.Leader(2).TransferLeadership(t.Context(), other); err != nil {
			t.Fatal(err)
		}
		storetest.CutLogs(c, c.Leader(2), c.Leader(2).Lineage().SplitIndex+1)
		time.Sleep(15 * time.Second) // what the leaders have on the way to it is given up
		c.Isolate(n.ID, false)
		n.Start()
		c.Await("it follows", time.Minute, func() bool { return n.Group(2).Record().Arc.To == storetest.Half/2 })
		time.Sleep(20 * time.Second)
		_, runs := n.Store.Group(3)
		rec3, found, err := state.ReadRecord(statedb.Read(n.Store.Engine().State()), storetest.Half)
		if !runs {
			t.Errorf("shard 3 does not run here; its log is here: %t, its record: %t %v %v", n.Store.Engine().Log().Info(3).Exists, found, rec3.Shard, err)
		}
	})
}
