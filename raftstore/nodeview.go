package raftstore

import (
	"context"
	"maps"
	"sort"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/shardmap"
)

// NodeView is one consistent view of several replicas and of the key index. What is said about a
// [View] holds for it too. It counts as one view, and ends when any of its replicas stops.
type NodeView struct {
	pinned
	info    replica.NodeViewInfo
	cursors scan.NodeCursors
	rows    viewRows
}

// NodeView opens a view of the local replicas of some slots, each as new as spec asks. It leaves out
// those that usable rejects, and refuses those that are not ready within about a second, except that a
// leader that is asked alone waits like a View. An error concerns the whole node. The caller closes
// the view.
func (s *Store) NodeView(ctx context.Context, spec *replica.NodeReadSpec, usable func(*shardmap.Record) bool) (*NodeView, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	shares := s.sharesOf(spec.Slots, usable)
	if err := s.makeCurrent(ctx, spec, shares); err != nil {
		return nil, err
	}
	v := &NodeView{pinned: pinned{store: s, groups: make([]*Group, 0, len(shares))}}
	for i := range shares {
		if shares[i].err == nil {
			v.groups = append(v.groups, shares[i].group)
		}
	}
	if err := v.open(func() error { return v.openLocked(spec, shares) }); err != nil {
		return nil, err
	}
	return v, nil
}

// Info says what the view shows. It is read only.
func (v *NodeView) Info() *replica.NodeViewInfo { return &v.info }

// Use is View.Use for the cursors of the data and the index. The index is bounded by the spec's range.
func (v *NodeView) Use(fn func(scan.NodeCursors) error) error {
	return v.use(func() error { return fn(v.cursors) })
}

func (v *NodeView) openLocked(spec *replica.NodeReadSpec, shares []share) error {
	if v.store.dead.Load() {
		return v.errorf(kverr.Unavailable, "the node has failed")
	}
	for i := range shares {
		sh := &shares[i]
		sh.excisions, sh.published = sh.group.excisions.Load(), sh.group.applied.Load()
		if sh.err == nil {
			v.noteExpiry(sh)
		}
	}
	mark := v.store.index.Mark()
	it, err := v.store.state.NewIter(nil)
	if err == nil {
		v.mu.it = it
		err = v.describeLocked(shares)
	}
	if err == nil {
		v.divide(spec.Slots, shares)
		err = v.openCursorsLocked(spec.Range, mark)
	}
	if err != nil {
		v.store.readFailed(err)
		return v.errorf(kverr.Internal, "open a view: %w", err)
	}
	return nil
}

// noteExpiry decides which of a replica's keys count as expired in the view that is about to be opened.
func (v *NodeView) noteExpiry(sh *share) {
	var locked map[string]bool
	if sh.now, locked = sh.group.scanExpiry(sh.now); v.info.Locked == nil {
		v.info.Locked = locked
	} else {
		maps.Copy(v.info.Locked, locked)
	}
}

// describeLocked finds out what the view shows of each replica.
func (v *NodeView) describeLocked(shares []share) error {
	for i := range shares {
		sh := &shares[i]
		if sh.err != nil {
			continue
		}
		if err := sh.describe(statedb.ReadIter(v.mu.it)); err != nil {
			return err
		}
	}
	return nil
}

// describe notes the replica's version in a view that was just opened, or refuses it. It reads
// from the view only if the replica has applied something in the meantime.
func (sh *share) describe(view state.Reader) error {
	g := sh.group
	if sh.excisions%2 == 1 || g.excisions.Load() != sh.excisions || g.isClosing() {
		sh.refuse("the replica on this node is being replaced")
		return nil
	}
	epoch, found := sh.published.record.ArcEpoch, true
	at := state.AppliedState{Index: sh.published.index, LastVersion: sh.published.version}
	if !g.viewIsAt(sh.published) {
		rec, exists, err := state.ReadRecord(view, sh.arc.From)
		if epoch, found = rec.ArcEpoch, exists && rec.Shard == g.shard; err == nil && found {
			at, found, err = state.LoadPosition(view, sh.arc.From)
		}
		if err != nil {
			return err
		}
	}
	if !found || epoch != sh.epoch { // R2, TX5: the read has waited for other slots than these
		sh.refuse("it was split or merged while the read waited; try again")
	}
	sh.index, sh.version = at.Index, at.LastVersion
	return nil
}

func (sh *share) refuse(why string) {
	sh.err = kverr.New(kverr.Unavailable, "shard %d: %s", sh.group.shard, why)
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
				v.rows = append(v.rows, partRows{next.To, shares[0].group.rows, shares[0].index})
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

func (sh *share) addTo(info *replica.NodeViewInfo, slots shardmap.Arc) {
	if sh.err != nil {
		info.Refused = append(info.Refused, replica.Refusal{Slots: slots, Shard: sh.group.shard, Err: sh.err})
		return
	}
	info.Parts, info.Versions = append(info.Parts, scan.Part{Slots: slots, Now: sh.now}), append(info.Versions, sh.version)
	info.Served = max(info.Served, sh.served)
}

// openCursorsLocked marks the parts that the index covers in this view, and bounds the iterators, so
// that they do not step through deleted keys outside of what is read.
func (v *NodeView) openCursorsLocked(keys *replica.KeyRange, mark keyindex.Mark) (err error) {
	parts := v.info.Parts
	v.cursors.Data, v.cursors.Rows = dataCursor{v.mu.it}, &v.rows
	if len(parts) == 0 {
		return nil
	}
	slots := shardmap.Arc{From: parts[0].Slots.From, To: parts[len(parts)-1].Slots.To}
	if slots.Len() > 1 && v.markIndexedLocked(mark) {
		lower, upper := keyindex.Span(keys.From, keys.To)
		v.mu.index, err = v.mu.it.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: lower, UpperBound: upper}})
		v.cursors.Index = &indexCursor{Iterator: v.mu.index}
	}
	v.mu.it.SetBounds(state.Span(slots))
	return err
}

// markIndexedLocked reports whether any part is indexed. If the index cannot be read, none is.
func (v *NodeView) markIndexedLocked(mark keyindex.Mark) (some bool) {
	covered, err := v.store.index.CoveredSince(mark, statedb.ReadIter(v.mu.it))
	if err != nil {
		v.store.readFailed(v.mu.it.Error())
		return false
	}
	for i := range v.info.Parts {
		p := &v.info.Parts[i]
		p.Indexed = covered.HasAll(p.Slots)
		some = some || p.Indexed
	}
	return some
}

// viewRows is the row cache as scan.Rows, in slot order. A replica that has applied an entry since the
// view was opened neither returns nor stores rows.
type viewRows []partRows

type partRows struct {
	end   shardmap.Slot
	rows  *rowcache.Shard
	index uint64 // of the replica in the view
}

// of requires a slot that the view serves.
func (r viewRows) of(slot shardmap.Slot) *partRows {
	return &r[sort.Search(len(r), func(i int) bool { return r[i].end > slot })]
}

func (r viewRows) Get(slot shardmap.Slot, key, buf []byte) (state.Value, bool) {
	p := r.of(slot)
	return p.rows.GetInto(buf, p.index, key)
}

func (r viewRows) Add(slot shardmap.Slot, key []byte, v state.Value) {
	p := r.of(slot)
	p.rows.AddSpare(p.index, key, v)
}

// dataCursor is an iterator as a scan.DataCursor.
type dataCursor struct{ *pebble.Iterator }

// Find skips the tables whose filters rule the key out, since a key is its own prefix.
func (c dataCursor) Find(key []byte) bool { return c.SeekPrefixGE(key) }

// indexCursor is an iterator over index entries as a scan.IndexCursor.
type indexCursor struct {
	*pebble.Iterator
	buf []byte
}

func (c *indexCursor) Key() []byte { return keyindex.UserKey(c.Iterator.Key()) }

// Next seeks past the old versions of an entry, of which a key that is written often has many.
func (c *indexCursor) Next() bool { return c.NextPrefix() }

func (c *indexCursor) SeekGE(key []byte) bool {
	c.buf = keyindex.Key(c.buf[:0], key)
	return c.Iterator.SeekGE(c.buf)
}

func (c *indexCursor) SeekLT(key []byte) bool {
	if len(key) == 0 {
		return c.Last()
	}
	c.buf = keyindex.Key(c.buf[:0], key)
	return c.Iterator.SeekLT(c.buf)
}
