package writes

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file fills in the replica.Timeline of writes. It only observes: no decision depends on it. The
// clock is read once per log entry and stage, never per key.

// entryProgress is how far a proposed entry has come. All calls in the entry share it.
type entryProgress struct {
	proposed time.Time // when it began to wait for the log, which may be before some of its calls arrived
	// data identifies the entry when Raft stores it, which is the first time that its index is known.
	data  *byte
	index uint64 // 0 until then; guarded by the lock of the proposal table

	synced, committed replica.Milestone // since proposed
}

// copyTo fills in the timeline of a call in the entry.
func (e *entryProgress) copyTo(t *replica.Timeline) {
	t.Begun, t.Synced, t.Confirmed = 0, 0, 0 // a blocked write is proposed more than once
	if e == nil {
		return
	}
	t.Begun = t.Offset(e.proposed)
	if d := e.synced.Get(); d != 0 {
		t.Synced = t.Offset(e.proposed.Add(d))
	}
	if d := e.committed.Get(); d != 0 {
		t.Confirmed = t.Offset(e.proposed.Add(d))
	}
}

// NoteIndexes tells the proposals which indexes Raft has given to their entries.
func (t *Proposals) NoteIndexes(entries []*raft.Log) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.open {
		for _, e := range entries {
			if len(e.Data) > 0 && &e.Data[0] == p.progress.data {
				p.progress.index = e.Index
			}
		}
	}
}

// NoteSynced records that the local log is durable up to an index.
func (t *Proposals) NoteSynced(index uint64) {
	t.noteUpTo(index, func(e *entryProgress) *replica.Milestone { return &e.synced })
}

// NoteCommitted records that the log is committed up to an index. Raft does not announce commits, so
// the apply loop calls it when it receives entries, and the sweeper in case that loop is busy.
func (t *Proposals) NoteCommitted(index uint64) {
	t.noteUpTo(index, func(e *entryProgress) *replica.Milestone { return &e.committed })
}

func (t *Proposals) noteUpTo(index uint64, which func(*entryProgress) *replica.Milestone) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.open {
		if e := &p.progress; e.index != 0 && e.index <= index && which(e).Get() == 0 {
			which(e).Reach(time.Since(e.proposed))
		}
	}
}
