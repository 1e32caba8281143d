package workload

import (
	"context"
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/history"
)

// set puts keys that nobody else puts, and scans for all of them.
type set struct{ workers int }

const (
	setPrefix = "set/"
	// maxSet bounds what a scan has to bring; then the next set is begun.
	maxSet = 300
)

// Work implements Workload.
func (s *set) Work(w *World, stop <-chan struct{}) {
	inserts := newRotation(setPrefix+"s", 1, maxSet, maxSet)
	w.work(s.workers, stop, func(k *worker) {
		if k.rng.IntN(8) > 0 {
			value := k.Value()
			k.do(history.Op{Kind: history.Put, Key: inserts.Pick(k.rng) + "/" + value, Value: value}, k.putWith())
			return
		}
		k.scanPrefix(inserts.Pick(k.rng) + "/")
	})
}

// Settle implements Workload: a scan of all sets.
func (s *set) Settle(ctx context.Context, w *World) error {
	k := w.newWorker(nil)
	return unless(k.doIn(ctx, history.Op{Kind: history.Scan, From: setPrefix, To: after(setPrefix)}, k.scan))
}

// scans scans keys that others write meanwhile, in both orders and directions.
type scans struct{ workers int }

const (
	scanPrefix = "scan/"
	scanKeys   = 60
)

// Work implements Workload.
func (s *scans) Work(w *World, stop <-chan struct{}) {
	w.work(s.workers, stop, func(k *worker) {
		key := fmt.Sprintf("%s%d", scanPrefix, k.rng.IntN(scanKeys))
		switch k.rng.IntN(6) {
		case 0:
			k.scanPrefix(scanPrefix)
		case 1:
			k.del(key)
		default:
			k.put(key, history.Always, 0)
		}
	})
}

// Settle implements Workload.
func (s *scans) Settle(ctx context.Context, w *World) error {
	k := w.newWorker(nil)
	return unless(k.doIn(ctx, history.Op{Kind: history.Scan, From: scanPrefix, To: after(scanPrefix)}, k.scan))
}

func (k *worker) scanPrefix(prefix string) {
	op := history.Op{Kind: history.Scan, From: prefix, To: after(prefix)}
	if k.rng.IntN(2) == 0 {
		op.Order = history.BySlot
	} else {
		op.Reverse = k.rng.IntN(2) == 0
		if k.rng.IntN(4) == 0 {
			op.Limit = 1 + k.rng.IntN(20)
		}
	}
	k.do(op, k.scan)
}

func (k *worker) scan(ctx context.Context, op *history.Op) error {
	var report client.ScanReport
	opts := []client.ScanOption{client.WithReport(&report)}
	if op.Order == history.BySlot {
		opts = append(opts, client.BySlot())
	}
	if op.Reverse {
		opts = append(opts, client.Reverse())
	}
	if op.Limit > 0 {
		opts = append(opts, client.Limit(op.Limit))
	}
	if k.id%2 == 0 {
		opts = append(opts, client.Parallel())
	}
	piecewise := k.rng.IntN(2) == 0
	if piecewise {
		opts = append(opts, client.Piecewise())
	}
	for item, err := range k.client.Scan(ctx, client.Range(op.From, op.To), opts...) {
		if err != nil {
			return err
		}
		op.Items = append(op.Items, history.Item{Shard: k.ShardOf(item.Key), Key: item.Key, Value: string(item.Value), Version: item.Version})
	}
	if piecewise { // any other scan shows one moment, even if it was interrupted
		op.Resumed = report.Resumed
	}
	return nil
}

// after is the first key behind all that begin with a prefix, which ends in '/'.
func after(prefix string) string { return prefix[:len(prefix)-1] + "0" }
