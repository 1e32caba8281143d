package kvserver

import (
	"cmp"
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// stepRouter implements txn.Shards: it finds the leader for each step of a transaction.
type stepRouter struct{ server *Server }

// ArcOf implements txn.Shards.
func (r stepRouter) ArcOf(slot shardmap.Slot) shardmap.Arc {
	if rec, known := r.server.opts.Shards.Map().Lookup(slot); known {
		return rec.Arc
	}
	return shardmap.Arc{From: slot, To: slot + 1}
}

// Apply implements txn.Shards.
func (r stepRouter) Apply(ctx context.Context, slot shardmap.Slot, build func(shardmap.Arc) state.Op) (state.Result, error) {
	s := r.server
	rec, known := s.opts.Shards.Map().Lookup(slot)
	if !known {
		return state.Result{}, kverr.New(kverr.Unavailable, "no shard is known for slot %d yet", slot)
	}
	// A step has no timeout per attempt, because one that may have been applied is never sent again (TX2).
	search := leadersearch.Search{Tracker: s.leaders}
	for {
		changed := s.leaders.Changed()
		node := search.Next(s.Leader(rec.Shard).Node, func() []shardmap.Replica { return rec.Replicas })
		res, refusal := r.send(ctx, rec.Shard, cmp.Or(node, s.opts.Self), build(rec.Arc))
		if refusal == nil {
			return res, nil
		}
		err := wire.ErrorFromProto(refusal.Error)
		if !leadersearch.SuggestsAnotherLeader(refusal) {
			return state.Result{}, err
		}
		if better, changed := r.learn(slot, rec, refusal); changed {
			rec = better
			search.Moved()
		}
		select {
		case <-changed:
		case <-time.After(search.Pause()):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return state.Result{}, &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(rec.Shard), Message: err.Error()}
		}
	}
}

// learn returns the newest record of a slot that a refusal or the map has, and whether its arc is new.
func (r stepRouter) learn(slot shardmap.Slot, rec shardmap.Record, refusal *kvv1.Answer) (newest shardmap.Record, changed bool) {
	if hint, err := wire.HintFromProto(refusal.Leader); err == nil {
		r.server.PushLeader(hint)
	}
	newest = rec
	if told, err := wire.RecordFromProto(refusal.Record); err == nil && told.Arc.Contains(slot) && older(newest, told) {
		newest = told
	}
	if mapped, known := r.server.opts.Shards.Map().Lookup(slot); known && older(newest, mapped) {
		newest = mapped
	}
	return newest, newest.ArcEpoch != rec.ArcEpoch
}

func (r stepRouter) send(ctx context.Context, shard shardmap.ShardID, node shardmap.NodeID, op state.Op) (state.Result, *kvv1.Answer) {
	s := r.server
	if node == s.opts.Self || s.opts.Peers == nil {
		return s.applyStep(ctx, op)
	}
	target := leadersearch.Target{Node: node, Shard: shard}
	ctx, done := s.leaders.Attempt(ctx, target)
	defer done()
	request := &peerv1.StepRequest{Step: state.EncodeStep(&op), RefuseOutdated: refusesOutdated(&op), Prepaid: op.Prepaid}
	response, err := s.opts.Peers.ApplyStep(ctx, node, request)
	if err != nil {
		return state.Result{}, leadersearch.Unanswered(target, kvv1.OperationKind_OPERATION_KIND_TXN, err)
	}
	s.leaders.Responded(node)
	return decodeStepResponse(response)
}
