package scans

import (
	"context"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// NodeView is one consistent view of several replicas and of the key index. What is said about a
// [group.View] holds for it too. It counts as one view, and outlasts replicas that are moved or merged.
type NodeView struct {
	engine    *storage.Engine
	pin       applied.Pin
	iterators *applied.Iterators // guarded by pin
	info      replica.NodeViewInfo
	cursors   scan.NodeCursors
	rows      viewRows
}

// NodeView opens a view of the local replicas of some slots, each as new as spec asks. It leaves out
// those that usable rejects, and refuses those that are not ready within about a second, except that a
// leader that is asked alone waits like a View. An error concerns the whole node. The caller closes
// the view.
func (s *Service) NodeView(ctx context.Context, spec *replica.NodeReadSpec, usable func(*shardmap.Record) bool) (*NodeView, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	shares := s.sharesOf(spec.Slots, usable)
	if err := s.makeCurrent(ctx, spec, shares); err != nil {
		return nil, err
	}
	v, replicas := &NodeView{engine: s.engine}, make([]*applied.Replica, 0, len(shares))
	for i := range shares {
		if shares[i].err == nil {
			replicas = append(replicas, shares[i].group.Applied())
		}
	}
	if spec.Unlimited {
		v.pin.Class = applied.Unlimited
	}
	unlocked := noteUnlocked(spec.Moment, shares)
	var k *kept
	newIter := func() (it *pebble.Iterator, _ error) {
		if spec.Keep {
			k, it, v.info.NotKept = s.keep(replicas, spec.Slots)
		}
		if k != nil {
			v.iterators.Gaps = k.gaps.NewView()
			return it, nil
		}
		return s.engine.State().NewIter(nil)
	}
	err := s.opts.Views.Open(&v.pin, 0, replicas, func(iterators *applied.Iterators) error {
		v.iterators = iterators
		return v.openLocked(spec, shares, newIter)
	})
	switch {
	case k == nil:
	case err != nil || len(v.info.Parts) == 0:
		k.Close()
		v.info.NotKept = replica.ErrNoSlotsServed
	default:
		k.info = replica.NodeViewInfo{Parts: v.info.Parts, Versions: v.info.Versions, Served: v.info.Served, Locked: v.info.Locked}
		k.rows, v.info.Snapshot = v.rows, k
	}
	if err != nil {
		return nil, err
	}
	v.info.OneMoment = len(v.info.Refused) == 0 && s.stayedUnlocked(ctx, unlocked)
	return v, nil
}

// Info says what the view shows. It is read only.
func (v *NodeView) Info() *replica.NodeViewInfo { return &v.info }

// Use is View.Use for the cursors of the data and the index. The index is bounded by the spec's range.
func (v *NodeView) Use(fn func(scan.NodeCursors) error) error {
	return v.pin.Use(func() error { return fn(v.cursors) })
}

// Close gives up what the view pins. It may be called again.
func (v *NodeView) Close() { v.pin.Close() }

func (v *NodeView) openLocked(spec *replica.NodeReadSpec, shares []share, newIter func() (*pebble.Iterator, error)) error {
	if v.engine.Failed() {
		return v.pin.Errorf(kverr.Unavailable, "the node has failed")
	}
	for i := range shares {
		sh := &shares[i]
		sh.mark = sh.group.Applied().Mark()
		if sh.err == nil {
			v.noteExpiry(sh, spec)
		}
	}
	mark := v.engine.Index().Mark()
	it, err := newIter()
	if err == nil {
		v.iterators.Data = it
		err = v.describeLocked(spec, shares)
	}
	if err == nil {
		v.divide(spec.Slots, shares)
		v.markIndexedLocked(mark)
		err = v.openCursorsLocked(spec.Range)
	}
	if err != nil {
		v.engine.ReadFailed(err)
		return v.pin.Errorf(kverr.Internal, "open a view: %w", err)
	}
	return nil
}

// noteExpiry decides which of a replica's keys count as expired in the view that is about to be opened.
func (v *NodeView) noteExpiry(sh *share, spec *replica.NodeReadSpec) {
	var locked map[string]bool
	if sh.now, locked = sh.group.Applied().ScanExpiry(sh.now); v.info.Locked == nil {
		v.info.Locked = locked
	} else {
		maps.Copy(v.info.Locked, locked)
	}
	if spec.ExpiredBy != 0 {
		sh.now = min(sh.now, spec.ExpiredBy)
	}
	for _, first := range spec.FirstExpirations {
		if first.Arc.Overlaps(sh.arc) && first.Version != 0 {
			sh.now = min(sh.now, first.Version-1)
		}
	}
}

// describeLocked finds out what the view shows of each replica.
func (v *NodeView) describeLocked(spec *replica.NodeReadSpec, shares []share) error {
	for i := range shares {
		sh := &shares[i]
		if sh.err == nil && !spec.DuringRestore {
			sh.err = sh.mark.Restoring()
		}
		if sh.err != nil {
			continue
		}
		if err := sh.describe(statedb.ReadIter(v.iterators.Data)); err != nil {
			return err
		}
	}
	return nil
}

// describe notes the replica's version in a view that was just opened, or refuses it.
func (sh *share) describe(view state.Reader) error {
	a := sh.group.Applied()
	if sh.mark.Excised() || a.IsClosing() {
		sh.err = a.ErrReplaced()
		return nil
	}
	rec, at, found, err := sh.mark.Describe(view)
	if err != nil {
		return err
	}
	if !found || rec.Shard != a.Shard() || rec.ArcEpoch != sh.epoch { // R2, TX5: the read has waited for other slots than these
		sh.refuse("it was split or merged while the read waited; try again")
	}
	sh.index, sh.version = at.Index, at.LastVersion
	return nil
}

func (sh *share) refuse(why string) {
	sh.err = kverr.New(kverr.Unavailable, "shard %d: %s", sh.group.Shard(), why)
}

// divide cuts the slots into parts and refusals. Where replicas overlap, the first one counts: it has
// merged with the other, which is about to stop.
func (v *NodeView) divide(slots []shardmap.Arc, shares []share) {
	info := &v.info
	info.Parts, info.Versions = make([]scan.Part, 0, len(shares)), make([]uint64, 0, len(shares))
	v.rows = make(viewRows, 0, len(shares))
	for _, rest := range slots {
		for rest.From < rest.To {
			for len(shares) > 0 && shares[0].arc.To <= rest.From {
				shares = shares[1:]
			}
			next := rest
			if len(shares) > 0 && shares[0].arc.From <= rest.From {
				next.To = min(rest.To, shares[0].arc.To)
				shares[0].addTo(info, next)
				v.rows = append(v.rows, partRows{next.To, shares[0].rows()})
			} else {
				if len(shares) > 0 {
					next.To = min(rest.To, shares[0].arc.From)
				}
				info.Refused = append(info.Refused, replica.Refusal{Slots: next})
			}
			rest.From = next.To
		}
	}
}

func (sh *share) rows() rowcache.View {
	return rowcache.View{Shard: sh.group.Applied().Rows(), Index: sh.index, Version: sh.version}
}

func (sh *share) addTo(info *replica.NodeViewInfo, slots shardmap.Arc) {
	if sh.err != nil {
		info.Refused = append(info.Refused, replica.Refusal{Slots: slots, Shard: sh.group.Shard(), Err: sh.err})
		return
	}
	info.Parts, info.Versions = append(info.Parts, scan.Part{Slots: slots, Now: sh.now}), append(info.Versions, sh.version)
	info.Earlier = append(info.Earlier, sh.earlier)
	info.Served = max(info.Served, sh.served)
}

// openCursorsLocked limits the data to the view's slots, and the index to a range. A scan narrows the former.
func (v *NodeView) openCursorsLocked(keys *replica.KeyRange) error {
	parts, iterators := v.info.Parts, v.iterators
	slots := shardmap.Arc{To: shardmap.SlotEnd}
	if len(parts) > 0 {
		slots = shardmap.Arc{From: parts[0].Slots.From, To: parts[len(parts)-1].Slots.To}
	}
	from, to := state.Span(slots)
	v.cursors.Data, v.cursors.Rows = iterators.Gaps.NewCursor(iterators.Data, from, to), &v.rows
	if !slices.ContainsFunc(parts, func(p scan.Part) bool { return p.Indexed }) {
		return nil
	}
	lower, upper := keyindex.Span(keys.From, keys.To)
	index, err := iterators.Data.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: lower, UpperBound: upper}})
	if err != nil {
		return err
	}
	iterators.Index = index
	v.cursors.Index = &indexCursor{Cursor: iterators.Gaps.NewCursor(index, lower, upper)}
	if db := v.engine.State(); db.Cold() {
		v.cursors.Prefetch = db.Prefetch
	}
	return nil
}

// markIndexedLocked marks the parts that the index covers, unless it cannot be read or there is only one slot.
func (v *NodeView) markIndexedLocked(mark keyindex.Mark) {
	if parts := v.info.Parts; len(parts) == 0 || len(parts) == 1 && parts[0].Slots.Len() == 1 {
		return
	}
	covered, err := v.engine.Index().CoveredSince(mark, statedb.ReadIter(v.iterators.Data))
	if err != nil {
		v.engine.ReadFailed(v.iterators.Data.Error())
		return
	}
	for i := range v.info.Parts {
		p := &v.info.Parts[i]
		p.Indexed = covered.HasAll(p.Slots)
	}
}
