package maps_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

// mapPeer has a map and version 7 of the access table.
type mapPeer struct {
	peerv1.UnimplementedPeerServer
	m *shardmap.Map
}

func (p mapPeer) FetchMap(context.Context, *peerv1.FetchMapRequest) (*peerv1.FetchMapResponse, error) {
	return &peerv1.FetchMapResponse{Map: wire.MapToProto(p.m), Access: &peerv1.VersionedAccess{Version: 7}}, nil
}

type accessTable struct {
	held atomic.Pointer[peerv1.VersionedAccess]
}

func (a *accessTable) Held() *peerv1.VersionedAccess   { return a.held.Load() }
func (a *accessTable) Offer(v *peerv1.VersionedAccess) { a.held.Store(v) }

func TestARestartedNodeComparesItsMapWithAMajority(t *testing.T) {
	for reachable, majority := range map[int]bool{1: false, 2: true} { // of three peers
		synctest.Test(t, func(t *testing.T) {
			dir, table, fakes := fixture.Dir(t), new(accessTable), make(map[int]any)
			if err := dir.SaveMap(wire.MapToProto(fixture.Map(t, 5, fixture.Cluster))); err != nil {
				t.Fatal(err)
			}
			for i := range reachable {
				fakes[2+i] = mapPeer{m: fixture.Map(t, 6, fixture.Cluster)}
			}
			h := fixture.Holder(dir, nil)
			if h.Map().Epoch() != 5 || !h.Unpolled() {
				t.Fatalf("after loading: epoch %d, unpolled %v", h.Map().Epoch(), h.Unpolled())
			}
			s := maps.NewSyncer(maps.Options{Self: shardmap.Node{ID: fixture.NodeID(1)}, Dir: dir, Maps: h, Access: table, Pool: fixture.Peers(t, fakes)})
			var running sync.WaitGroup
			running.Go(func() { s.Compare(t.Context()) })
			time.Sleep(time.Second)
			if h.Compared() != majority || h.Unpolled() || h.Map().Epoch() != 6 || table.Held().GetVersion() != 7 {
				t.Errorf("with %d peers: compared %v, unpolled %v, epoch %d, table %v", reachable, h.Compared(), h.Unpolled(), h.Map().Epoch(), table.Held())
			}
			if running.Wait(); !h.Compared() {
				t.Errorf("with %d peers, the replicas may never campaign", reachable)
			}
		})
	}
}
