package applied

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// PointView is a short-lived view for reads of single keys.
type PointView struct {
	statedb.PointReader
	Record   shardmap.Record
	Position state.AppliedState // only its index and last version
}

// OpenPoint opens a view of what is applied. The slot range comes from the view that answers (R2): a
// split that is applied meanwhile has changed both together.
func (a *Replica) OpenPoint() (v PointView, err error) {
	mark := a.Mark()
	if v.PointReader, err = a.engine.State().NewPointReader(); err != nil {
		a.engine.ReadFailed(err)
		return PointView{}, kverr.New(kverr.Internal, "shard %d: read: %w", a.shard, err)
	}
	found := true
	if mark.unchanged() { // not through Describe, because its argument would cost every read an allocation
		v.Record, v.Position = mark.published.Record, mark.published.position()
	} else {
		v.Record, v.Position, found, err = describe(v.PointReader, a.Record().Arc.From)
	}
	switch {
	case err != nil:
		a.engine.ReadFailed(err)
	case mark.Excised():
		err = a.ErrReplaced()
	case mark.Restoring() != nil:
		err = mark.Restoring()
	case !found && a.Frozen() != nil: // it has been merged into its neighbour
		err = a.Frozen()
	case !found:
		err = kverr.New(kverr.Internal, "shard %d: the shard descriptor is missing", a.shard)
	}
	if err != nil {
		_ = v.Close() // its error is that of a read, which is returned
		return PointView{}, err
	}
	return v, nil
}

// OpenRange opens an iterator over the replica's slot range as of the mark, and sets the descriptor and
// the version in info. It returns nil without an error if the replica was replaced, split or merged
// meanwhile, so that the caller can retry.
func (m Mark) OpenRange(info *replica.ViewInfo) (*pebble.Iterator, error) {
	a, slots := m.replica, m.published.Record.Arc
	from, to := state.Span(slots)
	it, err := a.engine.State().NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err == nil {
		ours := false
		if !m.Excised() {
			ours, err = describeRange(statedb.ReadIter(it), slots, info)
		}
		if ours {
			return it, nil
		}
		err = errors.Join(err, it.Close())
	}
	if err != nil {
		a.engine.ReadFailed(err)
		return nil, kverr.New(kverr.Internal, "shard %d: open a view: %w", a.shard, err)
	}
	return nil, nil
}

// describeRange reports false if the shard has other slots in the view than the iterator's bounds.
func describeRange(view state.Reader, slots shardmap.Arc, info *replica.ViewInfo) (ours bool, err error) {
	var found bool
	if info.Record, found, err = state.ReadRecord(view, slots.From); err != nil || !found || info.Record.Arc != slots {
		return false, err
	}
	applied, found, err := state.LoadApplied(view, slots.From)
	if err != nil || !found {
		return false, err
	}
	info.Version = applied.LastVersion
	return true, nil
}

// OpenSnapshot opens a view that may stay open for hours, because it pins no memtables.
func (a *Replica) OpenSnapshot() (*snapshot.ShardSnapshot, error) {
	mark := a.Mark()
	view, err := a.engine.Source().Open(uint64(a.shard), a.Record().Arc.From)
	if err == nil && mark.Excised() {
		_ = view.Close() // never fails: it only counts references
		return nil, a.ErrReplaced()
	}
	return view, err
}

// Hash returns the hash of the replica's state and the index it is at. It is Unavailable while a
// snapshot is installed, which takes the keys away from under the reader.
func (a *Replica) Hash() (index, hash uint64, err error) {
	mark := a.Mark()
	snap := a.engine.State().NewSnapshot()
	defer snap.Close()
	r := statedb.Read(snap)
	arc := a.Record().Arc
	applied, ok, err := state.LoadApplied(r, arc.From)
	if err == nil && ok {
		hash, err = state.Hash(r, arc)
	}
	if mark.Excised() {
		return 0, 0, kverr.New(kverr.Unavailable, "shard %d: a snapshot was installed during the operation", a.shard)
	}
	if err != nil || !ok {
		return 0, 0, fmt.Errorf("shard %d: hash its state (found %t): %w", a.shard, ok, err)
	}
	return applied.Index, hash, nil
}
