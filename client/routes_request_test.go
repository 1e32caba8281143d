package client

import (
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
)

// onDemand connects a client to all nodes of a world. They announce the layout.
func onDemand(t *testing.T, nodes int) (*world, *Client) {
	w := newWorld(t, nodes)
	for _, n := range w.nodes {
		n.first = func() *kvv1.ServerFrame {
			f := n.helloFrame()
			f.LayoutEpoch = 1
			return f
		}
	}
	c := w.open("n1:7400", WithBlock())
	connectAll(t, c)
	return w, c
}

// routeRequests counts the requests that all nodes have received.
func (w *world) routeRequests() (maps, leaders int) {
	synctest.Wait()
	for _, n := range w.nodes {
		for _, f := range n.received() {
			maps += int(min(f.WantMapAfter, 1))
			leaders += int(min(f.FollowShard, 1))
		}
	}
	return maps, leaders
}

func TestANewLayoutIsFetchedFromOneNode(t *testing.T) {
	for _, nodes := range []int{3, 12} {
		bubble(t, func(t *testing.T) {
			w, _ := onDemand(t, nodes)
			for _, n := range w.nodes {
				n.push(&kvv1.ServerFrame{LayoutEpoch: 2})
			}
			if maps, _ := w.routeRequests(); maps != 1 {
				t.Errorf("%d of %d nodes were asked", maps, nodes)
			}
			time.Sleep(idleCheckEvery + time.Second)
			if maps, _ := w.routeRequests(); maps != 2 {
				t.Errorf("%d requests were made for a map that did not arrive", maps)
			}
		})
	}
}

func TestOnlyRoutingFailuresAskForTheMap(t *testing.T) {
	for _, tc := range []struct {
		kind kvv1.ErrorKind
		asks bool
	}{
		{kvv1.ErrorKind_ERROR_KIND_NOT_LEADER, true},
		{kvv1.ErrorKind_ERROR_KIND_OVERLOADED, false},
	} {
		bubble(t, func(t *testing.T) {
			w, c := onDemand(t, 3)
			for _, n := range w.nodes {
				n.script(always(tc.kind))
			}
			_, err := c.Get(within(t, 4*refreshMapEvery), "k")
			if maps, _ := w.routeRequests(); err == nil || (maps > 0) != tc.asks || maps > 4 {
				t.Errorf("%+v: %d requests for the map, and the error %v", tc, maps, err)
			}
		})
	}
}

func TestTheFollowersOfASilentLeaderAreAskedForItsSuccessor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w, c := onDemand(t, 3)
		w.lead(w.nodes[0])
		w.nodes[0].script(silent)
		if _, err := c.Get(within(t, 2*connectTimeout), "k"); err == nil {
			t.Fatal("the leader has answered")
		}
		if _, leaders := w.routeRequests(); leaders != 2 {
			t.Errorf("%d of 2 followers were asked", leaders)
		}
	})
}

func TestEK7_KeepAlivesReachTheVotersOfAnUnknownHalfOfASplit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c := onDemand(t, 3)
		slot := slotOf("k")
		parent := c.topology.lookup(slot)
		left := parent.record
		left.Arc.To, left.ArcEpoch = slot, left.ArcEpoch+1
		if c.topology.adoptRecord(wire.RecordToProto(left)); c.topology.knows(slot) {
			t.Fatal("the slot still has a route")
		}
		if err := c.keeper.lock(t.Context(), &Registration{key: "k"}); err != nil {
			t.Fatal(err)
		}
		defer c.keeper.unlock("k")
		requests := c.keeper.requests()
		for _, voter := range parent.replicas() {
			if requests[voter] == nil {
				t.Errorf("the voter at %s gets no keep-alive", voter.endpoint)
			}
		}
	})
}
