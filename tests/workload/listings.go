package workload

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/history"
)

// This file has the ranges and the consistent scans of the Directories workload.

func (d directory) whole() *history.Range {
	from, to := client.Prefix(d.prefix()).Bounds()
	return &history.Range{From: from, To: to}
}

// part draws a range of n names. Its bounds are keys, so that an error by one shows.
func (d directory) part(n int) *history.Range {
	bounds := append(slices.Clip(fileNames), "z")
	first := d.rng.IntN(len(bounds) - n)
	return &history.Range{From: d.prefix() + bounds[first], To: d.prefix() + bounds[first+n]}
}

func (d directory) someRange() *history.Range {
	if d.rng.IntN(3) == 0 {
		return d.part(3)
	}
	return d.whole()
}

func (d directory) someScan() *history.Range {
	r := d.someRange()
	r.Reverse, r.KeysOnly, r.Limit = d.rng.IntN(3) == 0, d.rng.IntN(8) == 0, max(0, d.rng.IntN(8)-4)
	return r
}

func scanLeaf(r *history.Range) history.Leaf { return history.Leaf{Kind: history.Scan, Range: r} }

func selectionOf(r *history.Range) client.Keys {
	if _, to := client.Prefix(r.From).Bounds(); to == r.To {
		return client.Prefix(r.From)
	}
	return client.Range(r.From, r.To)
}

func scanOptions(r *history.Range, opts ...client.ScanOption) []client.ScanOption {
	if r.Reverse {
		opts = append(opts, client.Reverse())
	}
	if r.KeysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if r.Limit > 0 {
		opts = append(opts, client.Limit(r.Limit))
	}
	return opts
}

func appendItem(r *history.Range, item client.Item) {
	r.Items = append(r.Items, history.Item{Key: item.Key, Value: string(item.Value)})
}

func appendItems(r *history.Range, items iter.Seq2[client.Item, error]) error {
	for item, err := range items {
		if err != nil {
			return err
		}
		appendItem(r, item)
	}
	return nil
}

// consistent returns the options of a consistent scan, which followers sometimes serve.
func (d directory) consistent(r *history.Range, opts ...client.ScanOption) []client.ScanOption {
	if d.rng.IntN(3) == 0 {
		opts = append(opts, client.FromFollower())
	}
	return scanOptions(r, opts...)
}

// linger lets a token age, sometimes enough for a split or a loss of history. It reports whether the
// worker is to continue.
func (d directory) linger() bool {
	if d.rng.IntN(6) == 0 {
		return d.restFor(Span{Most: time.Second})
	}
	return d.restFor(Span{Most: 20 * time.Millisecond})
}

func (d directory) scan() { d.scanRange(d.someScan()) }

func (d directory) scanRange(r *history.Range, opts ...client.ScanOption) history.Op {
	return d.do(d.op(formScan, scanLeaf(r)), func(ctx context.Context, _ *history.Op) error {
		return appendItems(r, d.client.Scan(ctx, selectionOf(r), d.consistent(r, opts...)...))
	})
}

func (d directory) list() {
	r := d.whole()
	r.Separator, r.Reverse = "/", d.rng.IntN(3) == 0
	d.do(d.op(formList, scanLeaf(r)), func(ctx context.Context, _ *history.Op) error {
		for entry, err := range d.client.List(ctx, r.From, r.Separator, d.consistent(r)...) {
			if err != nil {
				return err
			}
			appendItem(r, entry.Item)
		}
		return nil
	})
}

func (d directory) count() {
	r := d.someRange()
	d.do(d.op(formCount, history.Leaf{Kind: history.Count, Range: r}), func(ctx context.Context, op *history.Op) error {
		n, err := d.client.Count(ctx, selectionOf(r), d.consistent(r)...)
		op.Leaves[0].Sum = int64(n)
		return err
	})
}

// pages records each later page, together with those before it, as a scan at the time of the first.
func (d directory) pages() {
	var report client.ScanReport
	page := d.whole()
	page.Reverse, page.Limit = d.rng.IntN(3) == 0, 1+d.rng.IntN(2)
	op := d.scanRange(page, client.WithReport(&report))
	for all := *page; op.Outcome == history.Done && len(all.Items) == all.Limit && d.linger(); {
		opts := d.consistent(page, client.At(report.Token()), client.StartAfter(all.Items[all.Limit-1].Key))
		all.Limit += page.Limit
		later := d.do(d.op(""), func(ctx context.Context, _ *history.Op) error {
			return appendItems(&all, d.client.Scan(ctx, selectionOf(page), opts...))
		})
		op.Form, op.Leaves, op.Outcome = formPages, []history.Leaf{scanLeaf(new(all))}, later.Outcome
		d.Record(op)
	}
}
