package group

import (
	"context"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// View is one consistent view of a shard's replica: a Pebble iterator over its
// span. Pebble (v2.1.7) promises that an open iterator goes on showing what it
// showed, also through an excise or an ingest with one (excise.go: it "pins all
// memtables and sstables in its view of the LSM until it's closed"), and a Clone of
// it the same; a classic snapshot does not (see applied.Mark). What it does not
// promise is that an iterator opened while an excise runs shows either state:
// newIter takes the tables first and the sequence number after that (db.go), so
// entries applied after an ingest may be seen on top of the tables from before it.
// Therefore a view counts only when nothing was excised while it was opened.
//
// It pins the memtables and files of its moment. So there are at most MaxViews of them on
// a node; one that is unused for 30 s, or 5 minutes old, is closed, and its owner gets
// Unavailable at the next use and may open another. Safe for concurrent use, though uses
// wait for each other.
type View struct {
	replica.ViewInfo
	pin applied.Pin
	at  scan.Cursor // guarded by pin
}

// View opens a view of the shard that is as new as spec asks. It waits for that
// until ctx ends, or for 10 s. Errors are those of a Read, and Overloaded when the
// node has MaxViews open. The caller closes it.
func (g *Group) View(ctx context.Context, spec replica.ReadSpec) (*View, error) {
	return g.view(ctx, spec, applied.Limited)
}

// BriefView opens a view of what is applied, even if clients hold MaxViews. Its caller has one at a time,
// and closes it within moments.
func (g *Group) BriefView(ctx context.Context) (*View, error) {
	return g.view(ctx, replica.ReadSpec{Level: replica.Any, DuringRestore: true}, applied.Unlimited)
}

func (g *Group) view(ctx context.Context, spec replica.ReadSpec, class applied.Class) (*View, error) {
	served, checked, err := g.reads.AwaitSlots(ctx, spec)
	if err != nil {
		return nil, err
	}
	v := &View{ViewInfo: replica.ViewInfo{Served: served}}
	v.pin.Class = class
	err = g.env.Views.Open(&v.pin, g.shard, []*applied.Replica{g.applied}, func(iterators *applied.Iterators) (err error) {
		mark := g.applied.Mark()
		if iterators.Data, err = g.openRange(&v.ViewInfo); err != nil {
			return err
		}
		if err := mark.Restoring(); err != nil && !spec.DuringRestore {
			return err
		}
		from, to := state.Span(v.Record.Arc)
		v.at = iterators.Gaps.NewCursor(iterators.Data, from, to)
		if checked.To != 0 && v.Record.Arc.To > checked.To { // TX5
			return v.pin.Errorf(kverr.Unavailable, "it was merged while the read waited; try again")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// Info says what the view is a view of.
func (v *View) Info() replica.ViewInfo { return v.ViewInfo }

// Use calls fn with the view's cursor, whose bounds are the shard's span. Its
// position is that of the last use. While fn runs the view is not closed, so it
// must not wait for anybody.
func (v *View) Use(fn func(scan.Cursor) error) error {
	return v.pin.Use(func() error { return fn(v.at) })
}

// Close gives up what the view pins. It may be called again.
func (v *View) Close() { v.pin.Close() }

// openAttempts is how often a view is opened again because the replica was being
// replaced meanwhile.
const openAttempts = 3

// openRange opens the iterator of a view, and completes its info.
func (g *Group) openRange(info *replica.ViewInfo) (*pebble.Iterator, error) {
	for range openAttempts {
		if g.engine.Failed() {
			return nil, kverr.New(kverr.Unavailable, "shard %d: the node has failed", g.shard)
		}
		mark := g.applied.Mark()
		if info.Served == replica.ByLeader {
			info.ShardTime = g.writes.ScanTime()
		}
		info.ShardTime, info.Locked = g.applied.ScanExpiry(info.ShardTime)
		if it, err := mark.OpenRange(info); it != nil || err != nil {
			return it, err
		}
	}
	return nil, g.applied.ErrReplaced()
}
