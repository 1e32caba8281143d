package logstore

import (
	"errors"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// A damaged entry concerns only its group (LS5). This package cannot know whether the entry is still
// needed, so it only notes the damage. The owner then truncates the log past it, or quarantines the replica.

// IsDamagedEntry reports whether an error is that of a read of a damaged entry.
func IsDamagedEntry(err error) bool {
	_, is := errors.AsType[*segments.DamageError](err)
	return is
}

// damage is the last entry of a log that was found damaged. It is zero if there was none.
type damage struct {
	index uint64
	cause error
}

// noteDamage is told of each read of a damaged entry, including those of the cleaner.
func (d *DB) noteDamage(entry segments.EntryID, cause error) {
	g := d.find(entry.Group)
	if g == nil {
		return
	}
	g.mu.Lock()
	isNew := entry.Index > g.damage.index && g.state.stores(entry.Index)
	first := isNew && !g.state.stores(g.damage.index)
	if isNew {
		g.damage = damage{entry.Index, damagedEntry(g.id, cause)}
	}
	g.mu.Unlock()
	if first { // a lost segment has thousands of entries
		d.opts.Events.Corruption()
		d.opts.Logger.Error("an entry of a Raft log is damaged: check the node's disk and memory", "shard", g.id, "index", entry.Index, "err", cause)
	}
}

func damagedEntry(group uint64, cause error) error {
	err := kverr.New(kverr.Internal, "the Raft log of shard %d cannot be read: %w", group, cause)
	err.Shard = group
	return err
}

// stores reports whether the log has the entry at an index, and not just its term.
func (s *logState) stores(index uint64) bool {
	return s.boundary < index && index <= s.last || index == s.boundary && s.boundaryStored
}

// Damage returns the last entry of the log that a read has found damaged. The cause is nil if there
// is none.
func (g *Group) Damage() (index uint64, cause error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if !g.state.stores(g.damage.index) {
		return 0, nil
	}
	return g.damage.index, g.damage.cause
}

// Check reads the entries from first to last from the disk, so that Damage knows of them. It tells pace
// the size of each, and stops at its error. Damage is no error.
func (g *Group) Check(first, last uint64, pace func(bytes int) error) error {
	s := g.readState()
	for index := max(first, s.boundary); index <= min(last, s.last); index++ {
		entry, err := g.readEntry(index)
		if err == errUnanswered {
			return g.db.unanswered()
		}
		if err != nil && !IsDamagedEntry(err) && !errors.Is(err, segments.ErrNotFound) { // or truncated meanwhile
			return err
		}
		if err := pace(len(entry.Data)); err != nil {
			return err
		}
	}
	return nil
}

// Halt ends the database for an error that Raft must not be given. Like every call of Raft on a dead
// database, it does not return.
func (g *Group) Halt(err error) error {
	g.db.fail(err)
	return g.db.answer(errUnanswered)
}

// DropThrough durably deletes the entries up to and including an index, and makes that the boundary.
// Unlike Truncate, it reads no entry and ignores pins. The state must be durable up to there, and Raft
// must not be running: see the package comment on boundaries without an entry.
func (g *Group) DropThrough(index, term uint64) error {
	return g.db.do(&request{op: &dropOp{group: g, index: index, term: term}, group: g})
}

type dropOp struct {
	group       *Group
	index, term uint64
}

func (o *dropOp) stage(b *batch) error {
	g, s := o.group, &o.group.state
	if s.retired {
		return g.retiredRefusal()
	}
	if !s.stores(o.index) || s.ingest != (Marker{}) {
		return refuse(kverr.Conflict, g.id, "cannot drop the entries up to %d of the log %d..%d now", o.index, s.boundary, s.last)
	}
	b.deleteEntries(g.id, s.boundary, o.index+1)
	b.setRecord(recordKey(g.id, kindBoundary), numbers(o.index, o.term, s.replica))
	g.change(func(s *logState) {
		s.boundary, s.boundaryTerm = o.index, o.term
		s.boundaryStored = false
		if s.last == o.index {
			s.lastTerm = o.term
		}
		s.truncations++
		g.sizes.truncatePrefix(o.index)
		g.dropPins(o.index)
	})
	return nil
}

func (o *dropOp) publish() { o.group.db.highWater.note(o.group) }
