package executor

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync/atomic"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/rangedelete"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// deleteBatch is how many keys DeleteRange deletes at a time from each scan.
const deleteBatch = 1024

// shardsPerScan is how many scans of single shards fit in the memory of one of the maxScans.
const shardsPerScan = 6

// Scan is client.Client.Scan with the caller's permissions. Few scans run at a time, so the loop must
// not wait for a client.
func (e *Executor) Scan(ctx context.Context, keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return stream(ctx, e, kvserver.VerbScan, keys, func(c *client.Client) iter.Seq2[client.Item, error] { return c.Scan(asCaller(ctx), keys, opts...) })
}

// List is client.Client.List with the caller's permissions. It counts as a scan.
func (e *Executor) List(ctx context.Context, prefix, separator string, opts ...client.ScanOption) iter.Seq2[client.Entry, error] {
	return stream(ctx, e, kvserver.VerbScan, client.Prefix(prefix), func(c *client.Client) iter.Seq2[client.Entry, error] {
		return c.List(asCaller(ctx), prefix, separator, opts...)
	})
}

// asCaller names the caller, who pays for holds and kept snapshots although the client runs as this node (RG4).
func asCaller(ctx context.Context) context.Context {
	return clienthooks.OnBehalfOf(ctx, access.From(ctx).Name())
}

// AuthorizeScan reports whether the caller may scan the keys.
func (e *Executor) AuthorizeScan(ctx context.Context, keys client.Keys) error {
	return e.authorizeRange(ctx, kvserver.VerbScan, keys)
}

// Count is client.Client.Count with the caller's permissions.
func (e *Executor) Count(ctx context.Context, keys client.Keys, opts ...client.ScanOption) (uint64, error) {
	c, leave, err := e.enter(ctx, kvserver.VerbScan, keys)
	if err != nil {
		return 0, err
	}
	defer leave()
	n, err := c.Count(asCaller(ctx), keys, opts...)
	return n, fromClient(err)
}

// DeleteRange deletes the selected keys in some slots one by one, and is audited as a range delete. It
// returns the number of deletes that were acknowledged, even with an error. Only an error of kind
// OutcomeUnknown can mean that keys are gone (X4).
func (e *Executor) DeleteRange(ctx context.Context, keys client.Keys, slots []shardmap.Arc) (deleted uint64, err error) {
	if err := e.authorizeDeleteRange(ctx, keys); err != nil {
		return 0, err
	}
	c, leave, err := e.enter(ctx, kvserver.VerbScan, keys)
	if err != nil {
		return 0, err
	}
	places := 1
	defer func() {
		for range places {
			leave()
		}
	}()
	width := func() int {
		wanted := rangedelete.Width(len(e.Map().Nodes()))
		for places*shardsPerScan < wanted && e.enterSpareScan() {
			places++
		}
		return min(places*shardsPerScan, wanted)
	}
	return e.deleteKeys(ctx, slots, width, func(ctx context.Context, part shardmap.Arc) iter.Seq2[string, error] {
		return func(yield func(string, error) bool) {
			for item, err := range c.Scan(ctx, keys.InSlots(part), client.Piecewise(), client.BySlot(), client.KeysOnly()) {
				if !yield(item.Key, cmp.Or(e.AuthorizeScan(ctx, keys), asRangeDelete(err))) { // X1
					return
				}
			}
		}
	})
}

func (e *Executor) authorizeDeleteRange(ctx context.Context, keys client.Keys) error {
	for _, verb := range []kvserver.Verb{kvserver.VerbScan, kvserver.VerbDelete, kvserver.VerbDeleteRange} {
		if err := e.authorizeRange(ctx, verb, keys); err != nil {
			return err
		}
	}
	return nil
}

// enterSpareScan admits a further scan of a caller, if that leaves half of them to others.
func (e *Executor) enterSpareScan() bool {
	if len(e.scans.running) >= maxScans/2 {
		return false
	}
	select {
	case e.scans.running <- struct{}{}:
		return true
	default:
		return false
	}
}

// deleteKeys deletes what scan finds. Its error tells whether keys may be gone (X4).
func (e *Executor) deleteKeys(ctx context.Context, slots []shardmap.Arc, width func() int,
	scan func(context.Context, shardmap.Arc) iter.Seq2[string, error],
) (uint64, error) {
	var inDoubt atomic.Bool // a delete that was not acknowledged may have been applied
	del := func(ctx context.Context, keys []string) (deleted uint64, err error) {
		db, ops := database.From(ctx), make([]*kvv1.Operation, len(keys))
		for i, key := range keys {
			ops[i] = &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: db.Store([]byte(key))}
		}
		for _, a := range e.Do(ctx, ops, Mode{}) { // the other shards continue when one fails
			if a.Error == nil {
				deleted++
				continue
			}
			inDoubt.CompareAndSwap(false, kindOf(a) == kverr.OutcomeUnknown)
			err = cmp.Or(err, wire.ErrorFromProto(a.Error))
		}
		return deleted, err
	}
	d := rangedelete.Deletion{
		Batch: deleteBatch, Scan: scan, Delete: del, Width: width,
		Overloaded: func(err error) bool { return errors.Is(err, kverr.Overloaded) },
		Divide:     func(arc shardmap.Arc) []shardmap.Arc { return rangedelete.Divide(e.Map(), arc) },
	}
	deleted, errs := d.Run(ctx, slots)
	err := cmp.Or(errs...)
	if err != nil && (deleted > 0 || inDoubt.Load()) {
		err = partlyDeleted(err)
	}
	return deleted, err
}

func partlyDeleted(cause error) error {
	return kverr.New(kverr.OutcomeUnknown, "some of the keys may remain; run the command again: %w", cause)
}

// asRangeDelete makes an error of the scan name the operation that the caller asked for.
func asRangeDelete(err error) error {
	scan, ok := errors.AsType[*client.Error](err)
	if !ok {
		return fromClient(err)
	}
	renamed := *scan
	renamed.Op = "delete range"
	return fromClient(&renamed)
}
