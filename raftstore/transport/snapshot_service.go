package transport

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// SnapshotHost is what a node keeps of transfers between their attempts.
type SnapshotHost interface {
	// OpenView is that of SnapshotSource, for any replica of the node.
	OpenView(context.Context, *peerv1.ViewRequest) (SnapshotView, error)
	// Staged describes the files that an interrupted transfer has left for a replica.
	Staged(group uint64, replica shardmap.ReplicaID) *peerv1.StagedResponse
	// Headroom describes the node to a peer that sends snapshots. It must not block.
	Headroom() *peerv1.HeadroomResponse
}

// OnSnapshotViews sets who serves the SnapshotService. Until then it answers that it is busy.
func (n *Network) OnSnapshotViews(h SnapshotHost) { n.host.Store(&h) }

// SnapshotService returns the service that the owner registers for its peers.
func (n *Network) SnapshotService() peerv1.SnapshotsServer { return snapshotService{net: n} }

type snapshotService struct {
	peerv1.UnimplementedSnapshotsServer
	net *Network
}

// hostFor checks who calls.
func (s snapshotService) hostFor(h *peerv1.Hello) (SnapshotHost, error) {
	if err := s.net.checkHello(h, shardmap.NodeID(h.GetFromNode()), peerv1.Lane_LANE_BULK); err != nil {
		return nil, err
	}
	host := s.net.host.Load()
	if host == nil {
		return nil, kverr.New(kverr.Overloaded, "this node does not transfer snapshots yet")
	}
	return *host, nil
}

// serve runs a handler that Network.Close ends and waits for.
func (s snapshotService) serve(ctx context.Context, handle func(context.Context) error) error {
	if !s.net.begin() {
		return wire.StatusFromError(errNetworkClosed())
	}
	defer s.net.workers.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.net.ctx, func() { cancel(errNetworkClosed()) })()
	return wire.StatusFromError(handle(ctx))
}

// Staged implements peerv1.SnapshotsServer. A replica that does not run yet, or still receives,
// cannot tell: an empty answer would restart the transfer.
func (s snapshotService) Staged(_ context.Context, r *peerv1.StagedRequest) (*peerv1.StagedResponse, error) {
	host, err := s.hostFor(r.GetHello())
	if err != nil {
		return nil, wire.StatusFromError(err)
	}
	switch g := s.net.receiver(r.GetGroup(), shardmap.ReplicaID(r.GetReplica())); {
	case g == nil:
		err = kverr.New(kverr.Conflict, "shard %d: replica %d does not run on this node", r.GetGroup(), r.GetReplica())
	case g.Receiving():
		err = errReceiving
	default:
		return host.Staged(g.id, g.replica), nil
	}
	return nil, wire.StatusFromError(err)
}

// HoldView implements peerv1.SnapshotsServer.
func (s snapshotService) HoldView(stream peerv1.Snapshots_HoldViewServer) error {
	return s.serve(stream.Context(), func(ctx context.Context) error {
		requests := make(chan *peerv1.ViewRequest, 2)
		s.net.workers.Go(func() { // ends with the stream
			defer close(requests)
			for range cap(requests) {
				r, err := stream.Recv()
				if err != nil {
					return
				}
				requests <- r
			}
		})
		select {
		case r := <-requests:
			return s.hold(ctx, r, stream, requests)
		case <-time.After(openTimeout):
			return kverr.New(kverr.Invalid, "no request for a snapshot arrived within %s", openTimeout)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

// hold keeps a view open until its leader is gone or has finished with it.
func (s snapshotService) hold(ctx context.Context, r *peerv1.ViewRequest, stream peerv1.Snapshots_HoldViewServer, finished <-chan *peerv1.ViewRequest) error {
	host, err := s.hostFor(r.GetHello())
	if err != nil {
		return err
	}
	endTurn, free := s.net.tryTurn()
	defer endTurn()
	if !free && r.GetView() == "" {
		return kverr.New(kverr.Overloaded, "this node is already sending %d snapshots", s.net.opts.MaxSnapshotsOut)
	}
	view, err := host.OpenView(ctx, r)
	if err != nil {
		return err
	}
	keep := true
	defer func() { view.Release(keep) }()
	s.net.counts.sending.Add(1)
	defer s.net.counts.sending.Add(-1)
	if err := stream.Send(view.Offer()); err != nil {
		return err
	}
	select {
	case _, done := <-finished:
		keep = !done
	case <-view.Dropped():
	case <-ctx.Done():
	}
	return nil
}

// FetchView implements peerv1.SnapshotsServer.
func (s snapshotService) FetchView(r *peerv1.ViewRequest, stream peerv1.Snapshots_FetchViewServer) error {
	return s.serve(stream.Context(), func(ctx context.Context) error {
		host, err := s.hostFor(r.GetHello())
		if err != nil {
			return err
		}
		if r.GetView() == "" {
			return kverr.New(kverr.Invalid, "the request names no snapshot")
		}
		view, err := host.OpenView(ctx, r)
		if err != nil {
			return err
		}
		// Only returning from the handler ends a Send that waits for the receiver.
		sent := make(chan error, 1)
		s.net.workers.Go(func() {
			defer view.Release(true)
			sent <- view.Stream(ctx, r.GetFiles(), chunkSink{s.net, stream.Send})
		})
		select {
		case err := <-sent:
			return err
		case <-view.Dropped():
			return kverr.New(kverr.Conflict, "shard %d: this node has given up snapshot %s", r.GetGroup(), r.GetView())
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}
