package groups

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestAViewIsOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		at := storetest.MustPut(t, g, "b", "1")
		v := storetest.MustView(t, g, replica.ReadSpec{})
		if v.Version != at || v.Served != replica.ByLeader || v.Record.Shard != 2 || v.ShardTime == 0 {
			t.Errorf("the view is at version %d, shard time %d, served %d; the last write was %d", v.Version, v.ShardTime, v.Served, at)
		}
		storetest.MustPut(t, g, "a", "2")
		storetest.MustPut(t, g, "c", "2")
		if err := g.Engine().FlushWithin(context.Background()); err != nil {
			t.Fatal(err)
		}
		storetest.MustList(t, v, "a=1 b=1 ")
		storetest.MustList(t, storetest.MustView(t, g, replica.ReadSpec{}), "a=2 b=1 c=2 ")
		c.Agree(2)
		f := storetest.MustView(t, c.Follower(2), replica.ReadSpec{Level: replica.Any})
		storetest.MustList(t, f, "a=2 b=1 c=2 ")
		if f.Served != replica.ByReplica {
			t.Errorf("served %d", f.Served)
		}
		if _, err := c.Follower(2).View(context.Background(), replica.ReadSpec{}); kverr.KindOf(err) != kverr.NotLeader {
			t.Errorf("a linearizable view of a follower that may not ask: %v", err)
		}
	})
}

// What takes keys out of the database does not take them out of an open view.
func TestAViewOutlivesAnExcise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		for _, flush := range []bool{true, false} {
			storetest.MustPut(t, g, "a", "1")
			if flush {
				if err := g.Engine().FlushWithin(context.Background()); err != nil {
					t.Fatal(err)
				}
			}
			v := storetest.MustView(t, g, replica.ReadSpec{})
			storetest.MustList(t, v, "a=1 ")
			if err := g.Engine().Excise(context.Background(), shardmap.Arc{From: shardmap.SlotOf([]byte("a")), To: shardmap.SlotOf([]byte("a")) + 1}); err != nil {
				t.Fatal(err)
			}
			storetest.MustList(t, v, "a=1 ")
			if _, closer, err := g.Engine().State().Get(dataKey("a")); err == nil {
				closer.Close()
				t.Fatal("the excise took nothing")
			} else if err != pebble.ErrNotFound {
				t.Fatal(err)
			}
		}
	})
}

func dataKey(key string) []byte {
	return state.DataKey(nil, shardmap.SlotOf([]byte(key)), []byte(key))
}

// A view that is opened while keys are being taken out may show a mix of before and
// after, so there is none.
func TestNoViewIsOpenedDuringAnExcision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		g.Applied().BeginExcision()
		if v, err := g.View(context.Background(), replica.ReadSpec{}); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a view of a replica that is being replaced: %v, %v", v, err)
		}
		g.Applied().EndExcision()
		storetest.MustList(t, storetest.MustView(t, g, replica.ReadSpec{}), "a=1 ")
		if n := storetest.StoreOf(g).Counters().Views; n != 1 {
			t.Errorf("%d views count as open", n)
		}
	})
}

// Opening, using and closing views meets stops, writes and sweeps anywhere.
func TestViewsAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		var users sync.WaitGroup
		for i := range 8 {
			users.Go(func() {
				for {
					v, err := g.View(context.Background(), replica.ReadSpec{Level: replica.ReadLevel(i % 4)})
					if kind := kverr.KindOf(err); kind == kverr.Closed || kind == kverr.NotLeader || kind == kverr.Unavailable {
						return
					} else if err != nil {
						t.Errorf("view: %v", err)
						return
					}
					if got, err := storetest.List(v, scan.Order(i%2)); err == nil && got != "a=1 " {
						t.Errorf("a view shows %q", got)
					}
					if i%3 != 0 {
						v.Close()
					}
					time.Sleep(time.Duration(i+1) * 100 * time.Millisecond)
				}
			})
		}
		time.Sleep(3 * time.Second)
		c.Nodes[storetest.NodeID(1)].Stop()
		users.Wait()
	})
}
