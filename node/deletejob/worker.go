package deletejob

import (
	"cmp"
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/userlimit"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// stepTime is the time after which a step begins no more batches, and stepTimeout that at which it fails.
	stepTime    = 500 * time.Millisecond
	stepTimeout = 8 * time.Second
	// maxSteps bounds the views and batches of one node.
	maxSteps = 16

	batchKeys  = 512
	batchBytes = 128 << 10
	// A scan has no position between keys. One page must therefore be able to pass all slots of a step.
	stepSlots = 2048
	pageWork  = 8 * stepSlots
)

// Worker deletes keys in the shards that its node leads. Its deletes take the path of a client's, so locks,
// holds, leases, flow control and the disk rules apply.
type Worker struct {
	shards kvserver.Shards
	kv     *kvserver.Server
	guard  *auth.Guard
	pacer  *pacer
	steps  chan struct{} // a semaphore
}

// NewWorker returns the worker of a node with so many processors.
func NewWorker(shards kvserver.Shards, kv *kvserver.Server, guard *auth.Guard, processors int) *Worker {
	return &Worker{shards: shards, kv: kv, guard: guard, pacer: newPacer(processors, kv.Activity()), steps: make(chan struct{}, maxSteps)}
}

// Step implements peerv1.DeleteJobsServer. If it returns an error, it has deleted nothing.
func (w *Worker) Step(ctx context.Context, req *peerv1.DeleteStepRequest) (*peerv1.DeleteStepResponse, error) {
	if err := checkCluster(w.shards.Map(), req.ClusterId); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(access.With(ctx, access.Forwarded(req.User)), stepTimeout)
	defer cancel()
	keys, err := authorize(ctx, w.guard, req.Spec)
	if err != nil {
		return nil, err
	}
	keys, valid := keys.InSlots(slotsOf(req.Part))
	if !valid {
		return nil, kverr.New(kverr.Invalid, "a step of a delete job has no slots")
	}
	if req.MaxKeys > 0 { // the start of a job does not wait for other jobs
		select {
		case w.steps <- struct{}{}:
			defer func() { <-w.steps }()
		case <-ctx.Done():
			return nil, kverr.New(kverr.Overloaded, "this node is busy with other delete jobs")
		}
	}
	view, err := w.view(ctx, keys)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	keys.Slots.To = min(keys.Slots.To, view.Info().Record.Arc.To)
	step := &peerv1.DeleteStepResponse{Shard: newPart(keys.Slots, view.Info().Version), NextSlot: uint32(keys.Slots.From), After: req.After}
	keys.Slots.To = min(keys.Slots.To, keys.Slots.From+stepSlots)
	step.Error = wire.ErrorToProto(w.sweep(database.With(ctx, keys.Database), view, keys, req, step))
	step.Busy = w.pacer.busy()
	return step, nil
}

// view returns a current view of the shard with the first slot. It waits for the transactions that write the
// keys, because one may have been acknowledged before this shard applies it.
func (w *Worker) view(ctx context.Context, keys keyrange.Range) (kvserver.View, error) {
	moved := kverr.New(kverr.WrongShard, "this node has no replica of slot %d", keys.Slots.From)
	group, here := w.shards.LocalFor(keys.Slots.From)
	if !here {
		return nil, moved
	}
	stored := keys.Stored()
	view, err := group.View(ctx, replica.ReadSpec{Range: &replica.KeyRange{From: []byte(stored[0].From), To: []byte(stored[len(stored)-1].To)}})
	if err == nil && !view.Info().Record.Arc.Contains(keys.Slots.From) {
		view.Close()
		return nil, moved
	}
	return view, err
}

// sweep deletes one page of the view after another, and notes its progress in step.
func (w *Worker) sweep(ctx context.Context, view kvserver.View, keys keyrange.Range, req *peerv1.DeleteStepRequest, step *peerv1.DeleteStepResponse) error {
	spec := scan.Spec{ // without a time, since a key that has expired by this leader's clock may not have by the next one's
		Shard: view.Info().Record.Shard, Slots: keys.Slots, Database: &keys.Database, From: req.Spec.From, To: req.Spec.To, After: req.After, KeysOnly: true,
	}
	var pages *scan.Scan
	for end := time.Now().Add(stepTime); step.Deleted < req.MaxKeys && time.Now().Before(end); {
		yields := !req.Spec.NoYield && (w.pacer.busy() || req.Yield)
		if yields && !w.pacer.wait(ctx, end) {
			return nil
		}
		began := time.Now()
		var page scan.Page
		err := view.Use(func(at scan.Cursor) (err error) {
			if pages == nil {
				pages = scan.New(spec, at)
			}
			page, err = pages.Page(scan.Bounds{Items: int(min(batchKeys, req.MaxKeys-step.Deleted)), Bytes: batchBytes, Steps: pageWork})
			return err
		})
		if err != nil {
			return err
		}
		ops := deletesOf(page.Items, keys.Database, req.Part.Version)
		worked := time.Since(began)
		taken := w.guard.Users().User(req.User).TakeSpare(ctx, w.kv.BatchLen(ops), func(i int) userlimit.Cost {
			return userlimit.Cost{Requests: 1, Bytes: len(ops[i].Key)}
		})
		began = time.Now()
		deleted, err := w.apply(ctx, ops[:taken])
		if step.Deleted += deleted; yields {
			w.pacer.charge(worked + time.Since(began))
		}
		switch {
		case err == nil && 0 < taken && taken < len(ops):
			step.After, _ = keys.Database.Load(ops[taken-1].Key)
			step.NextSlot = uint32(shardmap.SlotOf(step.After))
			return nil
		case err != nil || taken < len(ops): // the next step finds what remains of the page (DJ2)
			return err
		case page.Done:
			step.NextSlot, step.After = uint32(keys.Slots.To), nil
			return nil
		case len(page.Last) > 0:
			step.NextSlot, step.After = uint32(shardmap.SlotOf(page.Last)), page.Last
		}
	}
	return nil
}

// deletesOf returns the deletes for the items up to a version (DJ1). They need no request IDs, because a
// repeated one fails its condition.
func deletesOf(items []scan.Item, db database.Number, newest uint64) (ops []*kvv1.Operation) {
	for _, item := range items {
		if item.Version <= newest {
			ops = append(ops, &kvv1.Operation{
				Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: db.Store(item.Key),
				Condition: kvv1.Condition_CONDITION_VERSION, IfVersion: item.Version,
			})
		}
	}
	return ops
}

// apply returns an error unless every delete was decided.
func (w *Worker) apply(ctx context.Context, ops []*kvv1.Operation) (deleted uint64, err error) {
	if len(ops) == 0 {
		return 0, nil
	}
	if ctx.Err() != nil {
		return 0, kverr.New(kverr.Deadline, "a step of a delete job has run out of time")
	}
	deadline, _ := ctx.Deadline()
	for _, answer := range w.kv.ServeBulkBatch(ctx, ops, deadline) {
		switch kverr.Kind(answer.Error.GetKind()) {
		case kverr.None:
			deleted++
		case kverr.CondFailed: // the key has been written or deleted since
		case kverr.OutcomeUnknown:
			err = wire.ErrorFromProto(answer.Error)
		default:
			err = cmp.Or(err, wire.ErrorFromProto(answer.Error))
		}
	}
	return deleted, err
}
