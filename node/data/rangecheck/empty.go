package rangecheck

import (
	"context"
	"slices"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// pageBounds limit the work between two looks at the context.
var pageBounds = scan.Bounds{Items: 64, Bytes: 64 << 10, Steps: 8192}

// findKey returns Changed if a range in one replica has a key at some version from the given one on.
// A key that one of the writers has locked proves nothing, since its deletion may have committed.
func (c *Checker) findKey(ctx context.Context, keys keyrange.Range, version uint64, writers []*locks.Lock) (Verdict, error) {
	if keys.To != "" && keys.From == keys.To {
		return Unchanged, nil
	}
	if slices.ContainsFunc(writers, func(l *locks.Lock) bool { return l.Flush != nil && reaches(l.Flush, keys) }) {
		return Unchanged, nil
	}
	view, err := c.openView(ctx, keys, version)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	if len(view.Info().Refused) > 0 {
		return 0, errResized
	}
	locked := lockedKeys(keys, writers)
	spec := scan.Spec{Database: &keys.Database, From: []byte(keys.From), To: []byte(keys.To), KeysOnly: true, Limit: uint64(len(locked) + 1)}
	var walk *scan.Scan
	for ctx.Err() == nil {
		var page scan.Page
		err := view.Use(func(at scan.NodeCursors) (err error) {
			if walk == nil {
				walk = scan.NewNode(spec, view.Info().UnexpiredParts(), at)
			}
			page, err = walk.Page(pageBounds)
			return err
		})
		switch {
		case err != nil:
			return 0, err
		case slices.ContainsFunc(page.Items, func(item scan.Item) bool { return !locked[string(item.Key)] }):
			return Changed, nil
		case page.Done:
			return Unchanged, nil
		}
	}
	return 0, kverr.New(kverr.Deadline, "looking for a key in the range took too long: %w", ctx.Err())
}

func (c *Checker) openView(ctx context.Context, keys keyrange.Range, version uint64) (replica.NodeView, error) {
	stored := keys.Stored()
	bounds := &replica.KeyRange{From: []byte(stored[0].From), To: []byte(stored[len(stored)-1].To)}
	return c.opts.NodeView(ctx, &replica.NodeReadSpec{
		ReadSpec: replica.ReadSpec{Level: replica.Session, Range: bounds},
		Slots:    []shardmap.Arc{keys.Slots}, MinVersions: []replica.ArcVersion{{Arc: keys.Slots, Version: version}},
	})
}

// lockedKeys returns the keys of a range that the writers may change, as a scan names them.
func lockedKeys(keys keyrange.Range, writers []*locks.Lock) map[string]bool {
	locked := make(map[string]bool)
	for _, lock := range writers {
		for stored, writes := range lock.Claims() {
			if key, _ := keys.Database.Load(stored); writes && keys.Contains(stored) {
				locked[string(key)] = true
			}
		}
	}
	return locked
}
