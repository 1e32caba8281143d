package raftstore

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/replica"
)

// This file fills in the replica.Timeline of writes and reads. It only observes: no decision depends
// on it. The clock is read once per log entry or ReadIndex round and stage, never per key.

// milestone is the time at which something first happened, as an offset from a start that its owner
// knows. It is atomic because the sweeper may answer a call while its entry or round moves on.
type milestone struct{ offset atomic.Int64 }

// reach records the offset unless the milestone was reached before.
func (m *milestone) reach(offset time.Duration) { m.offset.CompareAndSwap(0, int64(max(offset, 1))) }

// get returns the offset, or zero if the milestone has not been reached.
func (m *milestone) get() time.Duration { return time.Duration(m.offset.Load()) }

func (m *milestone) reset() { m.offset.Store(0) }

// entryProgress is how far a proposed entry has come. All calls in the entry share it.
type entryProgress struct {
	proposed time.Time // when it began to wait for the log, which may be before some of its calls arrived
	// data identifies the entry when Raft stores it, which is the first time that its index is known.
	data  *byte
	index uint64 // 0 until then; guarded by the lock of the proposal table

	synced, committed milestone // since proposed
}

// copyTo fills in the timeline of a call in the entry.
func (e *entryProgress) copyTo(t *replica.Timeline) {
	t.Begun, t.Synced, t.Confirmed = 0, 0, 0 // a blocked write is proposed more than once
	if e == nil {
		return
	}
	t.Begun = t.Offset(e.proposed)
	if d := e.synced.get(); d != 0 {
		t.Synced = t.Offset(e.proposed.Add(d))
	}
	if d := e.committed.get(); d != 0 {
		t.Confirmed = t.Offset(e.proposed.Add(d))
	}
}

// noteIndexes tells the proposals which indexes Raft has given to their entries.
func (t *proposalTable) noteIndexes(entries []*raft.Log) {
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

// noteSynced records that the local log is durable up to an index.
func (t *proposalTable) noteSynced(index uint64) {
	t.noteUpTo(index, func(e *entryProgress) *milestone { return &e.synced })
}

// noteCommitted records that the log is committed up to an index. Raft does not announce commits, so
// the apply loop calls it when it receives entries, and the sweeper in case that loop is busy.
func (t *proposalTable) noteCommitted(index uint64) {
	t.noteUpTo(index, func(e *entryProgress) *milestone { return &e.committed })
}

func (t *proposalTable) noteUpTo(index uint64, which func(*entryProgress) *milestone) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.mu.open {
		if e := &p.progress; e.index != 0 && e.index <= index && which(e).get() == 0 {
			which(e).reach(time.Since(e.proposed))
		}
	}
}

// readProgress is how far a read has come, since the start of its timeline.
type readProgress struct{ begun, confirmed milestone }

// copyTo fills in the timeline of the read.
func (p *readProgress) copyTo(t *replica.Timeline) {
	t.Confirmed, t.Begun = p.confirmed.get(), p.begun.get()
	if t.Begun == 0 { // it needed no round
		t.Begun = t.Confirmed
	}
	t.Synced = t.Begun
}

// noteAsked records that a ReadIndex round, or a request to the leader, begins for these reads. If
// it fails and they join another one, the first one counts.
func noteAsked(calls []*readCall) {
	now := time.Now()
	for _, c := range calls {
		c.progress.begun.reach(c.Timeline.Offset(now))
	}
}

// noteConfirmed records that these reads need nothing more from other replicas than the log.
func noteConfirmed(calls ...*readCall) {
	now := time.Now()
	for _, c := range calls {
		c.progress.confirmed.reach(c.Timeline.Offset(now))
	}
}
