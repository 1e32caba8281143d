package rangecheck

import (
	"cmp"
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has both ends of peer.v1.RangeChecks, and the conversion of its messages.

// PeerService returns the service for other nodes.
func (c *Checker) PeerService() peerv1.RangeChecksServer { return peerService{checker: c} }

type peerService struct {
	peerv1.UnsafeRangeChecksServer
	checker *Checker
}

func (c *Checker) peer(ctx context.Context, node shardmap.NodeID) (peerv1.RangeChecksClient, error) {
	if c.opts.Connect == nil {
		return nil, kverr.New(kverr.Unavailable, "this server cannot reach node %s", node.Short())
	}
	conn, err := c.opts.Connect(ctx, node)
	return peerv1.NewRangeChecksClient(conn), err
}

func (c *Checker) checkOnPeer(ctx context.Context, req *Request, s share) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	first, _ := c.opts.Map().Lookup(s.slots[0].From)
	ctx, done := c.opts.Leaders.Attempt(ctx, leadersearch.Target{Node: s.node, Shard: cmp.Or(s.leads, first.Shard), Repeatable: true})
	defer done()
	peer, err := c.peer(ctx, s.node)
	if err != nil {
		return Result{}, err
	}
	pb := &peerv1.CheckReplicasRequest{ClusterId: c.opts.ClusterID(), Attempt: req.Attempt[:], LockWaitUs: uint64(req.LockWait.Microseconds())}
	pb.WantsWindow, pb.Window = len(req.WindowSlots) > 0, versionsToProto(req.Until)
	pb.SharedVersions, pb.FindsExpired = versionsToProto(req.Shared), req.FindsExpired
	for _, arc := range s.slots {
		pb.Slots = append(pb.Slots, slotsToProto(arc))
	}
	for _, cond := range req.Conditions {
		pb.Compares = append(pb.Compares, cond.proto())
	}
	response, err := peer.CheckReplicas(ctx, pb)
	if err != nil {
		return Result{}, wire.ErrorFromStatus(err, wire.Unsent)
	}
	r := response.GetResult()
	return Result{Verdict: r.GetVerdict(), Condition: int(r.GetRange()), HistoryBytes: int(r.GetHistoryBytes()), checked: versionsFromProto(response.Checked)}, nil
}

// CheckReplicas implements peerv1.RangeChecksServer.
func (p peerService) CheckReplicas(ctx context.Context, pb *peerv1.CheckReplicasRequest) (*peerv1.CheckReplicasResponse, error) {
	if pb.ClusterId != p.checker.opts.ClusterID() {
		return nil, kverr.New(kverr.WrongCluster, "this node does not belong to cluster %s", pb.ClusterId)
	}
	req := &Request{LockWait: time.Duration(pb.LockWaitUs) * time.Microsecond, Until: versionsFromProto(pb.Window)}
	req.Shared, req.FindsExpired = versionsFromProto(pb.SharedVersions), pb.FindsExpired
	copy(req.Attempt[:], pb.Attempt)
	for _, c := range pb.Compares {
		req.Conditions = append(req.Conditions, ConditionOf(c))
	}
	var slots []shardmap.Arc
	for _, next := range pb.Slots {
		arc := slotsFromProto(next)
		if !arc.Valid() || len(slots) > 0 && arc.From < slots[len(slots)-1].To {
			return nil, kverr.New(kverr.Invalid, "the slots of a check must be in ascending order")
		}
		slots = append(slots, arc)
	}
	if len(slots) == 0 {
		return nil, kverr.New(kverr.Invalid, "the check has no slots")
	}
	if pb.WantsWindow {
		req.WindowSlots = slots
	}
	res, err := p.checker.checkReplicas(ctx, req, slots)
	if err != nil && (len(res.checked) == 0 || kverr.KindOf(err) == kverr.Invalid) {
		return nil, err
	}
	return &peerv1.CheckReplicasResponse{Result: res.Proto(), Checked: versionsToProto(res.checked)}, nil
}

// holdOnPeer returns when the hold is in effect on a node. It lasts until ctx ends.
func (c *Checker) holdOnPeer(ctx context.Context, node shardmap.NodeID, req *kvv1.HoldRequest) (peerv1.RangeChecks_PlaceHoldClient, error) {
	peer, err := c.peer(ctx, node)
	if err != nil {
		return nil, err
	}
	stream, err := peer.PlaceHold(ctx, req)
	if err == nil {
		_, err = stream.Recv()
	}
	return stream, wire.ErrorFromStatus(err, wire.Unsent)
}

// chargeOnPeer reports no error. A node that it misses counts only its own delays, and the others still refuse holds.
func (c *Checker) chargeOnPeer(ctx context.Context, node shardmap.NodeID, placement string) {
	if peer, err := c.peer(ctx, node); err == nil {
		_, _ = peer.ChargeHold(ctx, &peerv1.ChargeHoldRequest{Placement: placement})
	}
}

// ChargeHold implements peerv1.RangeChecksServer.
func (p peerService) ChargeHold(_ context.Context, req *peerv1.ChargeHoldRequest) (*peerv1.ChargeHoldResponse, error) {
	p.checker.opts.Holds.Charge(req.Placement)
	return new(peerv1.ChargeHoldResponse), nil
}

// PlaceHold implements peerv1.RangeChecksServer.
func (p peerService) PlaceHold(req *kvv1.HoldRequest, rpc peerv1.RangeChecks_PlaceHoldServer) error {
	r := holdRequestOf(req)
	r.Usual = holds.Usual{Length: time.Duration(req.UsualLengthUs) * time.Microsecond, Rested: req.Rested}
	r.Placement = req.Placement
	h, err := p.checker.opts.Holds.Place(r)
	if err != nil {
		return err
	}
	defer h.Release()
	return serveHold(rpc.Context(), h, time.Now().Add(maxDrain), func() error {
		if err := rpc.Send(new(kvv1.HoldResponse)); err != nil || req.Placement == "" {
			return err
		}
		select {
		case <-h.Charged():
			return rpc.Send(new(kvv1.HoldResponse))
		case <-h.Ended():
		case <-rpc.Context().Done():
		}
		return nil
	})
}

// ConditionOf converts a valid comparison of a range.
func ConditionOf(c *kvv1.Compare) Condition {
	return Condition{
		Range: kvop.RangeOf(c.Range), Empty: c.Kind == kvv1.CompareKind_COMPARE_KIND_RANGE_EMPTY,
		Since: versionsFromProto(c.Range.GetVersions()), FirstExpirations: versionsFromProto(c.Range.GetFirstExpirations()),
	}
}

// SharedVersionsOf converts those of a valid transaction, which may have none.
func SharedVersionsOf(t *kvv1.Txn) (versions []replica.ArcVersion) {
	var arc shardmap.Arc
	for i, end := range t.GetSharedVersions().GetEnds() {
		arc = shardmap.Arc{From: arc.To, To: shardmap.Slot(end)}
		versions = append(versions, replica.ArcVersion{Arc: arc, Version: t.SharedVersions.Versions[i]})
	}
	return versions
}

func (c Condition) proto() *kvv1.Compare {
	pb := &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_RANGE_UNCHANGED, Range: kvop.RangeToProto(c.Range)}
	pb.Range.Versions = versionsToProto(c.Since)
	pb.Range.FirstExpirations = versionsToProto(c.FirstExpirations)
	if c.Empty {
		pb.Kind = kvv1.CompareKind_COMPARE_KIND_RANGE_EMPTY
	}
	return pb
}

// Proto returns the result as a message.
func (r *Result) Proto() *kvv1.CheckResponse {
	return &kvv1.CheckResponse{Verdict: r.Verdict, Range: uint32(r.Condition), HistoryBytes: uint64(r.HistoryBytes), Window: versionsToProto(r.Window)}
}

func slotsToProto(arc shardmap.Arc) *kvv1.Arc {
	return &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)}
}

func slotsFromProto(pb *kvv1.Arc) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(pb.GetFrom()), To: shardmap.Slot(pb.GetTo())}
}

func versionsToProto(versions []replica.ArcVersion) (pb []*kvv1.ArcVersion) {
	for _, v := range versions {
		pb = append(pb, &kvv1.ArcVersion{Arc: slotsToProto(v.Arc), Version: v.Version})
	}
	return pb
}

func versionsFromProto(pb []*kvv1.ArcVersion) (versions []replica.ArcVersion) {
	for _, v := range pb {
		versions = append(versions, replica.ArcVersion{Arc: slotsFromProto(v.Arc), Version: v.Version})
	}
	return versions
}
