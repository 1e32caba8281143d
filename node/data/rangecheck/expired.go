package rangecheck

import (
	"context"
	"math"
	"slices"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds the keys that have expired but are not removed yet, for the conditions that cannot say when
// their first key expires (EV1). The removal of such a key would be a change, so its expiration counts as one.

// smallRange is how much of a range is read before the expiration index takes over, which costs a seek per slot.
var smallRange = scan.Bounds{Items: math.MaxInt32, Bytes: math.MaxInt32, Steps: 4096}

// findExpired returns Changed if one of those conditions has an expired key in a replica.
func (l *localCheck) findExpired(ctx context.Context, r Current) (Result, error) {
	if !l.FindsExpired {
		return Result{}, nil
	}
	var unread []keyrange.Range
	var conditions []int
	for i, cond := range l.Conditions {
		keys, ok := cond.InSlots(r.Slots)
		if !ok || cond.Empty || len(cond.FirstExpirations) > 0 {
			continue
		}
		if len(l.Conditions) <= keyrange.FewRanges {
			expired, complete, err := l.checker.scanForExpired(ctx, keys, r.ScanTime)
			if expired || err != nil {
				return changedIf(expired, i), err
			}
			if complete {
				continue
			}
		}
		unread, conditions = append(unread, keys), append(conditions, i)
	}
	if len(unread) == 0 {
		return Result{}, nil
	}
	var res Result
	set := keyrange.NewSet(unread)
	wanted := func(key []byte) bool {
		_, found := set.Find(key)
		return found
	}
	err := l.checker.withExpiredKeys(ctx, r.Slots, new(replica.KeyRange), func(_ *replica.NodeViewInfo, at scan.NodeCursors) error {
		key, err := scan.FindExpired(at.Data, r.Slots, r.ScanTime, wanted)
		if key != nil {
			i, _ := set.Find(key)
			res = Result{Verdict: Changed, Condition: conditions[i]}
		}
		return err
	})
	return res, err
}

func changedIf(changed bool, condition int) Result {
	if changed {
		return Result{Verdict: Changed, Condition: condition}
	}
	return Result{}
}

// scanForExpired reads the beginning of a range. complete says that this was all of it.
func (c *Checker) scanForExpired(ctx context.Context, keys keyrange.Range, now uint64) (expired, complete bool, _ error) {
	stored := keys.Stored()
	bounds := &replica.KeyRange{From: []byte(stored[0].From), To: []byte(stored[len(stored)-1].To)}
	err := c.withExpiredKeys(ctx, keys.Slots, bounds, func(info *replica.NodeViewInfo, at scan.NodeCursors) error {
		spec := scan.Spec{Database: &keys.Database, From: []byte(keys.From), To: []byte(keys.To), CountOnly: true, ListExpired: true}
		walk := scan.NewNode(spec, info.Parts, at)
		page, err := walk.Page(smallRange)
		reached := func(first scan.Expiration) bool { return first.Time <= now }
		expired = len(walk.TakeExpired()) > 0 || slices.ContainsFunc(walk.TakeFirstExpirations(), reached)
		complete = page.Done
		return err
	})
	return expired, complete, err
}

// withExpiredKeys uses a view of what a replica has applied, which is current because the check has waited for it.
func (c *Checker) withExpiredKeys(ctx context.Context, slots shardmap.Arc, bounds *replica.KeyRange,
	use func(*replica.NodeViewInfo, scan.NodeCursors) error,
) error {
	read := &replica.NodeReadSpec{Slots: []shardmap.Arc{slots}, Range: bounds}
	read.Level, read.SkipLocks = replica.Any, true
	read.ExpiredBy = 1 // it hides no key
	view, err := c.opts.NodeView(ctx, read)
	if err != nil {
		return err
	}
	defer view.Close()
	if len(view.Info().Refused) > 0 {
		return errResized
	}
	return view.Use(func(at scan.NodeCursors) error { return use(view.Info(), at) })
}
