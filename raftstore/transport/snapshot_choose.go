package transport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the leader's choice of the view that a follower receives (docs/design/replication.md).

// errSourceFailed marks the failure of another replica to send its view. The leader tries again.
var errSourceFailed = errors.New("the source of the snapshot failed")

// sourceTimeout is how long a source may fail before its files are given up: about as long as it
// takes to send them again at the default rate. Half a minute covers a broken connection. A source that is
// away for longer has probably stopped, and its view does not survive that.
func sourceTimeout(staged uint64) time.Duration {
	return min(max(5*time.Second, time.Duration(staged>>26)*time.Second), 30*time.Second)
}

// suggestion is the node that should send a snapshot to a replica.
type suggestion struct {
	to     shardmap.ReplicaID
	source shardmap.NodeID
}

// SuggestSource asks that a new snapshot for a replica be sent by the member on another node. It is
// ignored whenever that member is unsuitable, and replaces any earlier suggestion.
func (g *Group) SuggestSource(to shardmap.ReplicaID, source shardmap.NodeID) {
	g.suggested.Store(&suggestion{to, source})
}

// trusts reports whether a node has a member that answers, and whose log is known to match this
// leader's (SN8).
func (g *Group) trusts(node shardmap.NodeID) bool {
	g.leadership.Lock()
	defer g.leadership.Unlock()
	for id, f := range g.leadership.followers {
		if g.nodeOf(raft.ServerAddress(id)) == node && f.matchesNow(g.net.heartbeatTimeout()) {
			return true
		}
	}
	return false
}

func (f *follower) matchesNow(within time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.matches && time.Since(f.progress.LastContact) <= within
}

// heldView is a view that stays open for one attempt.
type heldView struct {
	offer   *peerv1.SnapshotOffer
	local   SnapshotView // nil if the receiver fetches the files from another node
	resumed bool
	release func(keep bool)
	unpin   func(installed, resumable bool)
}

// chooseView holds the view that the receiver has files of, or else a new one of the suggested
// replica, or else a new one of the leader.
func (o *outgoing) chooseView(conn *grpc.ClientConn) (*heldView, error) {
	self, log := o.g.net.opts.Self, o.g.net.opts.Logger
	staged, err := o.askStaged(conn)
	if err != nil {
		return nil, err
	}
	if staged.GetView() != o.staged.GetView() || staged.GetBytes() != o.staged.GetBytes() {
		o.staged, o.failingSince = staged, time.Time{}
	}
	patient := o.failingSince.IsZero() || time.Since(o.failingSince) < sourceTimeout(staged.GetBytes())
	if source := shardmap.NodeID(staged.GetSource()); staged.GetView() != "" && (patient || source == self) {
		h, err := o.hold(source, staged.GetView())
		switch {
		case err == nil || o.ctx.Err() != nil:
			return h, err
		case kverr.KindOf(err) != kverr.Conflict && patient:
			return nil, fmt.Errorf("%w: %w", errSourceFailed, err)
		}
		log.Info("cannot resume a snapshot transfer; starting a new one", "shard", o.g.id, "peer", o.node, "source", source, "err", err)
	}
	// A source that has lost its view is not asked for another, since it might lose every one.
	if s := o.g.suggested.Load(); patient && s != nil && s.to == o.replica && s.source != self && string(s.source) != staged.GetSource() {
		h, err := o.hold(s.source, "")
		if err == nil || o.ctx.Err() != nil {
			return h, err
		}
		log.Info("the suggested replica cannot send a snapshot; the leader sends it", "shard", o.g.id, "peer", o.node, "source", s.source, "err", err)
	}
	return o.hold(self, "")
}

// askStaged asks the receiver which view it has files of.
func (o *outgoing) askStaged(conn *grpc.ClientConn) (*peerv1.StagedResponse, error) {
	hello, err := o.g.net.hello(o.node, peerv1.Lane_LANE_BULK)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(o.ctx, o.g.net.opts.SnapshotStall)
	defer cancel()
	staged, err := peerv1.NewSnapshotsClient(conn).Staged(ctx, &peerv1.StagedRequest{Hello: hello, Group: o.g.id, Replica: uint64(o.replica)})
	return staged, wire.ErrorFromStatus(err, wire.Unsent)
}

// hold finds a view on a node, or opens one if id is empty, and has Raft's store adopt it.
func (o *outgoing) hold(source shardmap.NodeID, id string) (_ *heldView, err error) {
	var h *heldView
	request := &peerv1.ViewRequest{Group: o.g.id, Receiver: string(o.target), View: id}
	if source == o.g.net.opts.Self {
		h, err = o.holdLocal(request)
	} else {
		h, err = o.holdRemote(source, request)
	}
	if err != nil {
		return nil, err
	}
	defer func() { // Adopt reads the log, which ends the goroutine if the log database has failed.
		if h.unpin == nil {
			h.release(true) // another leader may be able to use it
		}
	}()
	if h.unpin, err = o.source.Adopt(raft.ServerID(o.target), h.offer); err != nil {
		return nil, err
	}
	h.resumed, h.offer.Source = id != "", string(source)
	return h, nil
}

func (o *outgoing) holdLocal(request *peerv1.ViewRequest) (*heldView, error) {
	slots := o.g.net.snapshotSlots
	endTurn, free := o.g.net.tryTurn()
	if !free && request.GetView() == "" { // files that are staged could expire during the wait
		queued := time.Now()
		select {
		case slots <- struct{}{}:
			endTurn = func() { <-slots }
		case <-o.ctx.Done():
			return nil, context.Cause(o.ctx)
		}
		o.until = o.until.Add(time.Since(queued)) // waiting for a turn ends without anybody's help
	}
	view, err := o.source.OpenView(o.ctx, request)
	if err != nil {
		endTurn()
		return nil, err
	}
	return &heldView{offer: view.Offer(), local: view, release: func(keep bool) { view.Release(keep); endTurn() }}, nil
}

// tryTurn takes one of the node's turns to send, if one is free. End may be called in any case.
func (n *Network) tryTurn() (end func(), free bool) {
	select {
	case n.snapshotSlots <- struct{}{}:
		return func() { <-n.snapshotSlots }, true
	default:
		return func() {}, false
	}
}

func (o *outgoing) holdRemote(source shardmap.NodeID, request *peerv1.ViewRequest) (_ *heldView, err error) {
	n := o.g.net
	if !o.g.trusts(source) {
		return nil, kverr.New(kverr.Unavailable, "node %s has no replica of shard %d that is known to follow this leader", source.Short(), o.g.id)
	}
	if request.Hello, err = n.hello(source, peerv1.Lane_LANE_BULK); err != nil {
		return nil, err
	}
	request.MinIndex = o.g.committed()
	ctx, cancel := context.WithCancel(o.ctx)
	late := time.AfterFunc(n.opts.SnapshotStall, cancel)
	defer late.Stop()
	stream, offer, err := n.askToHold(ctx, source, request)
	if err != nil {
		cancel()
		return nil, wire.ErrorFromStatus(err, wire.Unsent)
	}
	return &heldView{offer: offer, release: func(keep bool) {
		defer cancel()
		if !keep && stream.Send(&peerv1.ViewRequest{}) == nil {
			defer time.AfterFunc(n.heartbeatTimeout(), cancel).Stop()
			_, _ = stream.Recv() // cancelling earlier could lose the request, and the view would only expire
		}
	}}, nil
}

func (n *Network) askToHold(ctx context.Context, source shardmap.NodeID, request *peerv1.ViewRequest) (
	peerv1.Snapshots_HoldViewClient, *peerv1.SnapshotOffer, error) {
	conn, err := n.opts.Dial(ctx, source)
	if err != nil {
		return nil, nil, err
	}
	stream, err := peerv1.NewSnapshotsClient(conn).HoldView(ctx)
	if err != nil {
		return nil, nil, err
	}
	_ = stream.Send(request) // when this fails, Recv gets the reason
	offer, err := stream.Recv()
	return stream, offer, err
}
