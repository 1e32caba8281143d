package forward

import (
	"cmp"
	"context"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
)

// leader fails with err, and otherwise serves only the user ann.
type leader struct {
	peerv1.UnimplementedPeerServer
	err error
}

func (l leader) Forward(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
	if req.GetCaller() != "ann" || req.GetClusterId() != fixture.Cluster {
		return nil, kverr.New(kverr.Denied, "unexpected request %v", req)
	}
	return &peerv1.ForwardResponse{}, l.err
}

func (l leader) ForwardBatch(context.Context, *peerv1.ForwardBatchRequest) (*peerv1.ForwardBatchResponse, error) {
	return &peerv1.ForwardBatchResponse{}, l.err
}

func (l leader) ApplySteps(stream peerv1.Peer_ApplyStepsServer) error {
	_, err := stream.Recv()
	return wire.StatusFromError(cmp.Or(err, l.err))
}

func TestAForwardedOperationIsUnavailableOnlyIfItWasNotServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := fixture.Dir(t)
		c := NewClient(dir, fixture.Peers(t, map[int]any{
			1: leader{},
			2: leader{err: kverr.New(kverr.Unavailable, "stopping")},
			3: leader{err: kverr.New(kverr.Unauthenticated, "the node's certificate has expired")},
			5: leader{err: kverr.New(kverr.NotInitialized, "an empty node has taken the address")},
			6: leader{err: kverr.New(kverr.WrongCluster, "a node of another cluster has taken the address")},
			7: leader{err: kverr.New(kverr.Format, "another program has taken the address")},
			8: leader{err: kverr.New(kverr.Denied, "the caller is no node")},
			9: leader{err: kverr.New(kverr.Internal, "the handler has failed")},
		}), nil)
		defer c.Close()
		ctx, cancel := context.WithTimeout(access.With(t.Context(), access.User("ann")), time.Minute)
		defer cancel()
		if _, err := c.Forward(ctx, fixture.NodeID(1), &kvv1.Operation{}); err != nil {
			t.Error(err)
		}
		for node, want := range map[int]kverr.Kind{
			2: kverr.OutcomeUnknown, 3: kverr.Unavailable, 4: kverr.Unavailable, 5: kverr.Unavailable, 6: kverr.Unavailable,
			7: kverr.Unavailable, 8: kverr.Unavailable, 9: kverr.OutcomeUnknown,
		} {
			if _, err := c.Forward(ctx, fixture.NodeID(node), &kvv1.Operation{}); kverr.KindOf(err) != want {
				t.Errorf("an operation to node %d: got %v, want kind %v", node, err, want)
			}
			if _, _, err := c.ForwardAlone(ctx, fixture.NodeID(node), nil); kverr.KindOf(err) != want {
				t.Errorf("a batch to node %d: got %v, want kind %v", node, err, want)
			}
			if _, err := c.ApplyStep(ctx, fixture.NodeID(node), &peerv1.StepRequest{}); kverr.KindOf(err) != want {
				t.Errorf("a step to node %d: got %v, want kind %v", node, err, want)
			}
		}
	})
}

func TestTheServerRefusesForeignAndEmptyRequests(t *testing.T) {
	s := &Server{Dir: fixture.Dir(t)}
	for cluster, want := range map[string]kverr.Kind{"other": kverr.WrongCluster, fixture.Cluster: kverr.Invalid} {
		_, single := s.Forward(t.Context(), &peerv1.ForwardRequest{ClusterId: cluster})
		_, batch := s.ForwardBatch(t.Context(), &peerv1.ForwardBatchRequest{ClusterId: cluster})
		if kverr.KindOf(single) != want || kverr.KindOf(batch) != want {
			t.Errorf("cluster %s: got %v and %v, want kind %v", cluster, single, batch, want)
		}
	}
}
