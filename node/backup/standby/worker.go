package standby

import (
	"context"
	"math"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/standby/lookout"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// Shard is a local replica.
type Shard interface {
	Propose(*replica.Write)
	View(context.Context, replica.ReadSpec) (*group.View, error)
	SwitchSite(context.Context, state.SiteSwitch) (shardmap.Arc, error)
	SwitchRestore(context.Context, state.RestoreSwitch) (shardmap.Arc, error)
}

// PeerService returns the service through which the job reaches this node's shards.
func (j *Job) PeerService() peerv1.StandbyServer { return worker{Lookout: j.lookout, o: &j.o} }

type worker struct {
	peerv1.UnsafeStandbyServer
	*lookout.Lookout
	o *Options
}

var (
	errOtherCluster = kverr.New(kverr.WrongCluster, "this node does not belong to the caller's cluster")
	errMoved        = kverr.New(kverr.WrongShard, "this node has no replica of the slot")
)

// CheckSource implements peerv1.StandbyServer.
func (w worker) CheckSource(ctx context.Context, req *peerv1.CheckSourceRequest) (*peerv1.CheckSourceResponse, error) {
	if req.ClusterId != w.o.Map().ClusterID() {
		return nil, errOtherCluster
	}
	resp := new(peerv1.CheckSourceResponse)
	if _, err := w.o.openBase(ctx, req.Location, req.Backup); err != nil {
		resp.Problem = summary(err)
	}
	return resp, nil
}

// Direct implements peerv1.StandbyServer. Only an error of the kind Conflict is final.
func (w worker) Direct(ctx context.Context, req *peerv1.DirectRequest) (_ *peerv1.DirectResponse, err error) {
	if req.ClusterId != w.o.Map().ClusterID() {
		return nil, errOtherCluster
	}
	shard, here := w.o.Shard(shardmap.Slot(req.Slot))
	if !here || req.Slot >= shardmap.Slots {
		return nil, errMoved
	}
	ctx, cancel := context.WithDeadline(ctx, catalog.Deadline(ctx))
	defer cancel()
	var slots shardmap.Arc
	switch {
	case len(req.Replay) > 0:
		return proposeReplay(ctx, shard, req)
	case req.ReadResults != nil:
		return readResults(ctx, shard, req)
	case req.ClearRound != 0:
		return deleteSome(ctx, shard, req)
	case len(req.SiteSwitch) > 0:
		var to state.SiteSwitch
		if to, err = state.DecodeSiteSwitch(req.SiteSwitch); err == nil {
			slots, err = shard.SwitchSite(ctx, to)
		}
	case len(req.RestoreSwitch) > 0:
		var to state.RestoreSwitch
		if to, err = state.DecodeRestoreSwitch(req.RestoreSwitch); err == nil {
			slots, err = shard.SwitchRestore(ctx, to)
		}
	default:
		slots, err = emptySlots(ctx, shard)
	}
	if err == nil && !slots.Contains(shardmap.Slot(req.Slot)) {
		err = errMoved
	}
	return &peerv1.DirectResponse{Slot: uint32(slots.To)}, err
}

func proposeReplay(ctx context.Context, shard Shard, req *peerv1.DirectRequest) (*peerv1.DirectResponse, error) {
	op := state.ReplayOp(req.Replay)
	if err := op.Validate(); err != nil {
		return nil, conflict("a batch of %d bytes cannot be applied", len(req.Replay))
	}
	var results []state.Result
	done := make(chan error, 1)
	shard.Propose(&replica.Write{Ops: []state.Op{op}, Deadline: catalog.Deadline(ctx), Done: func(r []state.Result, _ uint64, err error) {
		results = r
		done <- err
	}})
	if err := <-done; err != nil { // the deadline bounds it
		return nil, err
	}
	switch r := results[0]; {
	case r.Verdict == state.Applied:
		return &peerv1.DirectResponse{Slot: uint32(r.Reached().Slot), Ops: r.Reached().Ops}, nil
	case r.Verdict == state.CondFailed:
		return nil, conflict("the shard of slot %d does not match the progress of the standby, because a repair or a disk rollback has lost writes", req.Slot)
	case r.Verdict == state.TableFull:
		return nil, conflict("the shard of slot %d has no room for more results, because it has far more slots than those of the primary", req.Slot)
	case r.Verdict.Decided(), r.Verdict == state.Faulted:
		return nil, conflict("the shard of slot %d cannot apply a recorded change: %v", req.Slot, r.Verdict)
	default:
		return nil, kverr.New(kverr.Unavailable, "the changes were not applied: %v", r.Verdict)
	}
}

// emptySlots returns the slots of a shard, and fails if it has a key or a prepared transaction.
func emptySlots(ctx context.Context, shard Shard) (shardmap.Arc, error) {
	view, err := shard.View(ctx, replica.ReadSpec{DuringRestore: true})
	if err != nil {
		return shardmap.Arc{}, err
	}
	defer view.Close()
	return view.Record.Arc, view.Use(func(at scan.Cursor) error {
		spec := scan.Spec{Shard: view.Record.Shard, Slots: view.Record.Arc, KeysOnly: true}
		page, err := scan.New(spec, at).Page(scan.Bounds{Items: 1, Bytes: math.MaxInt32, Steps: math.MaxInt32})
		if len(page.Items)+len(view.Locked) > 0 {
			return conflict("only an empty cluster can become a standby, and this one has keys: check the endpoints, or create a new cluster")
		}
		return err
	})
}

// clearKeys bounds the deletes of one log entry.
const clearKeys = 1024

// deleteSome deletes the first keys from a slot on. It returns the first slot that may still have any.
func deleteSome(ctx context.Context, shard Shard, req *peerv1.DirectRequest) (*peerv1.DirectResponse, error) {
	view, err := shard.View(ctx, replica.ReadSpec{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	slots := shardmap.Arc{From: shardmap.Slot(req.Slot), To: view.Record.Arc.To}
	if !view.Record.Arc.Contains(slots.From) {
		return nil, errMoved
	}
	batch := state.Replay{Round: state.Round{Number: req.ClearRound, Previous: state.AnyRound}}
	err = view.Use(func(at scan.Cursor) error {
		spec := scan.Spec{Shard: view.Record.Shard, Slots: slots, KeysOnly: true}
		page, err := scan.New(spec, at).Page(scan.Bounds{Items: clearKeys, Bytes: batchBytes, Steps: math.MaxInt32})
		for _, item := range page.Items {
			batch.Ops = append(batch.Ops, state.Op{Kind: state.OpDelete, Key: item.Key})
		}
		return err
	})
	if err != nil || len(batch.Ops) == 0 {
		return &peerv1.DirectResponse{Slot: uint32(slots.To)}, err
	}
	batch.From.Slot = shardmap.SlotOf(batch.Ops[0].Key)
	_, err = proposeReplay(ctx, shard, &peerv1.DirectRequest{Slot: req.Slot, Replay: batch.Encode()})
	return &peerv1.DirectResponse{Slot: uint32(batch.From.Slot)}, err
}
