package program

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/soak/clientdiff/plan"
)

// listWithRestarts starts again after ErrChanged, as that error advises, and after no other error.
func (r *run) listWithRestarts(ctx context.Context) error {
	list := r.scan
	switch r.Call {
	case plan.List:
		list = r.list
	case plan.Pages:
		list = r.pages
	}
	for restarts := 0; ; restarts++ {
		items, err := list(ctx)
		if err == nil && items != r.Items() {
			r.complain("the loop has ended after %d of %d items", items, r.Items())
		}
		if !errors.Is(err, client.ErrChanged) || restarts == r.Restarts || r.wrong != nil {
			return err
		}
		r.begin(r.world.Generation())
	}
}

func (r *run) scanOptions(consistent bool) (opts []client.ScanOption) {
	if consistent {
		opts = append(opts, client.Consistent())
	}
	if r.Reverse {
		opts = append(opts, client.Reverse())
	}
	if r.KeysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if r.Limit > 0 {
		opts = append(opts, client.Limit(r.Limit))
	}
	if r.Report {
		opts = append(opts, client.WithReport(new(client.ScanReport)))
	}
	return opts
}

// work is the body of every loop.
func (r *run) work(position int, served client.Served) {
	r.step(served)
	time.Sleep(r.PerItem)
	if position == r.PauseAt && !r.paused {
		r.paused = true
		time.Sleep(r.Pause)
	}
}

func (r *run) scan(ctx context.Context) (items int, _ error) {
	for item, err := range r.kv.Scan(ctx, client.Prefix(plan.Prefix), r.scanOptions(r.Consistent)...) {
		if err != nil {
			return items, err
		}
		r.checkItem(item, r.Index(items), r.Consistent)
		r.work(items, item.Served)
		items++
	}
	return items, nil
}

func (r *run) list(ctx context.Context) (items int, _ error) {
	for entry, err := range r.kv.List(ctx, plan.Prefix, "/", r.scanOptions(r.Consistent)...) {
		if err != nil {
			return items, err
		}
		index := r.Index(items)
		directory, nested := strings.CutSuffix(plan.Key(index), "x")
		if !nested {
			r.checkItem(entry.Item, index, r.Consistent)
		} else if entry.Key != directory {
			r.complain("got the entry %q instead of %q", entry.Key, directory)
		}
		r.note(entry.IsPrefix)
		r.work(items, entry.Served)
		items++
	}
	return items, nil
}

func (r *run) count(ctx context.Context) (client.Token, error) {
	var report client.ScanReport
	opts := []client.ScanOption{client.WithReport(&report)}
	if r.Consistent {
		opts = append(opts, client.Consistent())
	}
	n, err := r.kv.Count(ctx, client.Prefix(plan.Prefix), opts...)
	if err == nil && n != uint64(r.Keys) {
		r.complain("counted %d of %d keys", n, r.Keys)
	}
	r.note(n)
	return report.Token(), err
}

func (r *run) pages(ctx context.Context) (items int, err error) {
	var token client.Token
	if r.Token == plan.ConsistentCount {
		if token, err = r.count(ctx); err != nil {
			return 0, err
		}
	}
	for after := ""; ; {
		var report client.ScanReport
		opts := append(r.scanOptions(false), client.Limit(r.PageSize), client.StartAfter(after), client.WithReport(&report))
		if r.TokenAsText && !token.IsZero() {
			if token, err = client.ParseToken(token.String()); err != nil {
				return items, err
			}
		}
		if !token.IsZero() || r.Token != plan.OrdinaryPage {
			opts = append(opts, client.At(token))
		}
		first := items
		for item, err := range r.kv.Scan(ctx, client.Prefix(plan.Prefix), opts...) {
			if err != nil {
				return items, err
			}
			r.checkItem(item, r.Index(items), true)
			r.work(items, item.Served)
			after = item.Key
			items++
		}
		if items-first < r.PageSize {
			return items, nil
		}
		if token.IsZero() {
			token = report.Token()
		}
		if r.Writes == plan.Behind {
			index := r.Index(first)
			if _, err := r.kv.Put(ctx, plan.Key(index), r.Value(index), client.KeepTTL()); err != nil {
				return items, err
			}
		}
	}
}
