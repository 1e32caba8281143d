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
//
// If all keys have expired, the verdict is Locked until they are removed. Only their removal tells the
// transactions that have seen them that the range has changed.
func (c *Checker) findKey(ctx context.Context, keys keyrange.Range, version uint64, writers []*locks.Lock) (Verdict, error) {
	if keys.To != "" && keys.From == keys.To {
		return Unchanged, nil
	}
	if slices.ContainsFunc(writers, func(l *locks.Lock) bool { return l.Flush != nil && reaches(l.Flush, keys) }) {
		return Unchanged, nil
	}
	locked := lockedKeys(keys, writers)
	spec := &replica.NodeReadSpec{Slots: []shardmap.Arc{keys.Slots}, MinVersions: []replica.ArcVersion{{Arc: keys.Slots, Version: version}}}
	spec.Level = replica.Session
	found, err := c.firstKey(ctx, keys, spec, locked)
	if err == nil && found.expires { // only a linearizable view knows the leader's time
		spec.Level, spec.MinVersions = replica.Linearizable, nil
		found, err = c.firstKey(ctx, keys, spec, locked)
		if !found.live {
			return Locked, err
		}
	}
	if found.live {
		return Changed, err
	}
	return Unchanged, err
}

// foundKey describes the search for a key that no writer has locked.
type foundKey struct {
	live    bool // there is one that has not expired
	expires bool // that one has a TTL, or else there is one that has expired
}

func (c *Checker) firstKey(ctx context.Context, keys keyrange.Range, read *replica.NodeReadSpec, locked map[string]bool) (foundKey, error) {
	stored := keys.Stored()
	read.Range = &replica.KeyRange{From: []byte(stored[0].From), To: []byte(stored[len(stored)-1].To)}
	read.SkipLocks = true
	view, err := c.opts.NodeView(ctx, read)
	if err != nil {
		return foundKey{}, err
	}
	defer view.Close()
	if len(view.Info().Refused) > 0 {
		return foundKey{}, errResized
	}
	spec := scan.Spec{
		Database: &keys.Database, From: []byte(keys.From), To: []byte(keys.To), KeysOnly: true,
		Limit: uint64(len(locked) + 1), Locked: view.Info().Locked, ListExpired: true,
	}
	var walk *scan.Scan
	for ctx.Err() == nil {
		var page scan.Page
		err := view.Use(func(at scan.NodeCursors) (err error) {
			if walk == nil {
				walk = scan.NewNode(spec, view.Info().Parts, at)
			}
			page, err = walk.Page(pageBounds)
			return err
		})
		if err != nil {
			return foundKey{}, err
		}
		if i := slices.IndexFunc(page.Items, func(item scan.Item) bool { return !locked[string(item.Key)] }); i >= 0 {
			return foundKey{live: true, expires: page.Items[i].Expires != 0}, nil
		}
		if page.Done {
			return foundKey{expires: len(walk.TakeExpired()) > 0}, nil
		}
	}
	return foundKey{}, kverr.New(kverr.Deadline, "looking for a key in the range took too long: %w", ctx.Err())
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
