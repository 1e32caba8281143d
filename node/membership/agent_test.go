package membership

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

func TestThePhaseFollowsTheDirectoryAndTheMap(t *testing.T) {
	dir := fixture.EmptyDir(t)
	holder := fixture.Holder(dir, nil)
	a := NewAgent(Options{Dir: dir, Maps: holder})
	want := func(phase string) {
		t.Helper()
		if got := a.Phase(); got != phase {
			t.Errorf("the phase is %s, want %s", got, phase)
		}
	}
	want(PhaseUninitialized)
	if err := dir.SetCluster(fixture.Cluster); err != nil {
		t.Fatal(err)
	}
	want(PhaseForming)
	holder.Offer(fixture.Map(t, 1, fixture.Cluster))
	want(PhaseServing)
	a.BeginStop()
	want(PhaseStopping)
}

// systemLeader accepts every join, and notes how often it was passed on.
type systemLeader struct {
	peerv1.UnimplementedPeerServer
	hops atomic.Int64
}

func (l *systemLeader) Join(ctx context.Context, _ *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	l.hops.Store(int64(hopsOf(ctx)))
	return &peerv1.JoinResponse{}, nil
}

func TestAJoinIsPassedOnALimitedNumberOfTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, leader := fixture.Dir(t), new(systemLeader)
		holder := fixture.Holder(dir, fixture.Map(t, 1, fixture.Cluster, fixture.Shard(shardmap.SystemShard, shardmap.SystemArc, 1)))
		leaders := leadersearch.NewTracker(leadersearch.Options{})
		defer leaders.Close()
		r := NewRegistrar(RegistrarOptions{
			Leaders: leaders,
			Dir:     dir, Maps: holder, Replicas: replicas.NewLocal(fixture.NodeID(4), holder), Pool: fixture.Peers(t, map[int]any{2: leader}),
			Catalog: func() (catalog.Catalog, bool) { return catalog.Catalog{}, false },
		})
		req := &peerv1.JoinRequest{Format: peerFormat, Node: wire.NodeToProto(shardmap.Node{ID: fixture.NodeID(5), Name: "n5", Address: "n5.test:7401"})}
		if _, err := r.register(t.Context(), req, maxHops-1); err != nil || leader.hops.Load() != maxHops {
			t.Errorf("got %v after %d hops, want success after %d", err, leader.hops.Load(), maxHops)
		}
		if _, err := r.register(t.Context(), req, maxHops); !errors.Is(err, kverr.NotLeader) {
			t.Errorf("with no hop left, got %v", err)
		}
	})
}
