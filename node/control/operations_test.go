package control

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/shardmap"
)

func TestANodeWithSetAsideReplicasIsNotRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, self := fixture.Dir(t), shardmap.Node{ID: fixture.NodeID(1)}
		own := &adminv1.NodeStatusResponse{Node: wire.NodeToProto(self), ClusterId: fixture.Cluster}
		o := &Operations{
			Cluster: &status.Collector{
				Self: self, Dir: dir, Maps: fixture.Holder(dir, fixture.Map(t, 1, fixture.Cluster)), Pool: fixture.Peers(t, nil),
				Members: func() []gossip.Member { return nil }, Own: func() *adminv1.NodeStatusResponse { return own },
			},
			Controller: controller.New(controller.Config{Self: self, Logger: fixture.Logger}, Shards{},
				&Observer{SystemShard: func() (catalog.Catalog, bool) { return catalog.Catalog{}, false }}),
		}
		req := &adminv1.RemoveNodeRequest{Node: string(self.ID)}
		if _, err := o.RemoveNode(t.Context(), req); !errors.Is(err, kverr.NotLeader) {
			t.Errorf("got %v, want the request to reach the controller, which does not lead", err)
		}
		own.SetAside = []*adminv1.SetAsideReplica{{}}
		if _, err := o.RemoveNode(t.Context(), req); !errors.Is(err, kverr.Conflict) {
			t.Errorf("with a set-aside replica, got %v, want a conflict", err)
		}
	})
}

func TestARecreationSurveysOnlyItsOwnCluster(t *testing.T) {
	node := func(n int) shardmap.Node { return shardmap.Node{ID: fixture.NodeID(n)} }
	r := &Recreator{Self: node(1), Client: replicas.Client{Dir: fixture.Dir(t)}, Members: func() []gossip.Member {
		return []gossip.Member{{Node: node(2), Cluster: fixture.Cluster}, {Node: node(3)}}
	}}
	if got := r.survivors().Alive(); !slices.Equal(got, []shardmap.Node{node(1), node(2)}) {
		t.Errorf("got %v, want nodes 1 and 2", got)
	}
}
