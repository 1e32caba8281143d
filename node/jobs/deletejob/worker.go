package deletejob

import (
	"cmp"
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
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
	budget *bulk.Budget
	pacer  *bulk.Pacer
	steps  chan struct{} // a semaphore
}

// NewWorker returns the worker of a node.
func NewWorker(shards kvserver.Shards, kv *kvserver.Server, guard *auth.Guard, budget *bulk.Budget) *Worker {
	return &Worker{shards: shards, kv: kv, guard: guard, budget: budget, pacer: budget.NewPacer(bulk.Delete, maxSteps*batchKeys), steps: make(chan struct{}, maxSteps)}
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
	step.Load = w.budget.RequestPressure()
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
		WithoutNamespaces: !w.guard.Grants(ctx, access.Write, database.Namespaces.Bound(nil)),
	}
	var pages *scan.Scan
	pacing, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	for step.Deleted < req.MaxKeys && pacing.Err() == nil {
		size := int(min(batchKeys, req.MaxKeys-step.Deleted))
		done, err := w.admit(pacing, req, size)
		if err != nil {
			return nil // the step is over
		}
		var page scan.Page
		err = view.Use(func(at scan.Cursor) (err error) {
			if pages == nil {
				pages = scan.New(spec, at)
			}
			page, err = pages.Page(scan.Bounds{Items: size, Bytes: batchBytes, Steps: pageWork})
			return err
		})
		passed := 0
		if err == nil {
			passed, err = w.deleteItems(ctx, page.Items, keys.Database, req, step)
		}
		done()
		switch {
		case 0 < passed && passed < len(page.Items):
			step.After = page.Items[passed-1].Key
			step.NextSlot = uint32(shardmap.SlotOf(step.After))
			return nil
		case err != nil || passed < len(page.Items): // the next step finds what remains of the page (DJ2)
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

func (w *Worker) admit(ctx context.Context, req *peerv1.DeleteStepRequest, keys int) (done func(), _ error) {
	if req.Spec.NoYield {
		return func() {}, nil
	}
	w.budget.Report(bulk.Delete, req.Load)
	return w.pacer.Admit(ctx, keys)
}

// deleteItems deletes or skips as many items as the user's limits allow, counts them, and returns their number.
func (w *Worker) deleteItems(ctx context.Context, items []scan.Item, db database.Number, req *peerv1.DeleteStepRequest, step *peerv1.DeleteStepResponse) (passed int, _ error) {
	var ops []*kvv1.Operation
	var positions []int // of each operation's item
	for i := range items {
		if op := w.deleteOf(&items[i], db, req); op != nil {
			ops, positions = append(ops, op), append(positions, i)
		}
	}
	taken := w.guard.Users().User(req.User).TakeSpare(ctx, w.kv.BatchLen(ops), func(i int) userlimit.Cost {
		return userlimit.Cost{Requests: 1, Bytes: len(ops[i].Key)}
	})
	deleted, changed, err := w.apply(ctx, ops[:taken])
	if step.Deleted += deleted; err != nil {
		return 0, err
	}
	passed = append(positions, len(items))[taken]
	step.Skipped += uint64(passed-taken) + changed
	return passed, nil
}

// deleteOf returns nil for an item that must stay (DJ1). A delete needs no request ID, because it is safe to repeat.
func (w *Worker) deleteOf(item *scan.Item, db database.Number, req *peerv1.DeleteStepRequest) *kvv1.Operation {
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: db.Store(item.Key)}
	switch {
	case req.Spec.IncludeChanged:
		op.Condition = kvv1.Condition_CONDITION_PRESENT
	case cmp.Or(item.DataVersion, item.Version) > req.Part.Version:
		return nil
	default:
		op.Condition, op.IfVersion = kvop.IfWrittenBy, req.Part.Version
	}
	return op
}

// apply returns an error unless every delete was decided. changed counts the keys that were written since the scan.
func (w *Worker) apply(ctx context.Context, ops []*kvv1.Operation) (deleted, changed uint64, err error) {
	if len(ops) == 0 {
		return 0, 0, nil
	}
	if ctx.Err() != nil {
		return 0, 0, kverr.New(kverr.Deadline, "a step of a delete job has run out of time")
	}
	deadline, _ := ctx.Deadline()
	for _, answer := range w.kv.ServeBulkBatch(ctx, ops, deadline) {
		switch kverr.Kind(answer.Error.GetKind()) {
		case kverr.None:
			deleted++
		case kverr.CondFailed:
			if answer.Found {
				changed++
			}
		case kverr.OutcomeUnknown:
			err = wire.ErrorFromProto(answer.Error)
		default:
			err = cmp.Or(err, wire.ErrorFromProto(answer.Error))
		}
	}
	return deleted, changed, err
}
