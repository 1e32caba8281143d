package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// LogBoundary is the type of the entry that stands for a boundary whose entry is
// not stored. Raft uses its index and term only. If it were sent, receivers would
// refuse the type; a raft that applied it would panic.
const LogBoundary raft.LogType = 0xff

// Group is the log and the stable store of one Raft group. It implements
// raft.LogStore and raft.StableStore and is safe for concurrent use. Once its
// replica is retired every call is refused.
type Group struct {
	id uint64
	db *DB

	mu sync.RWMutex
	// state is what is durable. Written by the writer only, which therefore
	// reads it without the lock. Truncations narrow it before they commit and
	// everything else widens it afterwards, so an entry that is in it and not in
	// the database is lost, unless a truncation was counted meanwhile.
	state logState
	// staged is the term of a vote whose candidate raft has not named yet (S3).
	staged uint64
	sizes  sizeIndex
	// untilSynced is closed when the entries from unsyncedFrom on are durable; nil when all
	// are. Only a leader's last append can be anything else.
	unsyncedFrom uint64
	untilSynced  chan struct{}
	onSynced     func(last uint64) // writer only: of that append

	pins   []*pin // few
	damage damage
	wanted uint64 // how far the last truncation would have gone without them

	batch     uint64 // writer only: the last batch this group was in
	committed uint64 // writer only: the last commit it took part in, for pacing
}

var (
	_ raft.LogStore    = (*Group)(nil)
	_ raft.StableStore = (*Group)(nil)
)

type logState struct {
	replica        uint64 // whose log it is; 0: there is none
	boundary       uint64 // 0: there is no log
	boundaryTerm   uint64
	boundaryStored bool // the entry at the boundary is stored
	last           uint64
	lastTerm       uint64 // 0 if the last entry is damaged
	term           uint64
	vote           vote
	commitIndex    uint64 // see Committed
	ingest         Marker // zero: none
	// floor is a boundary that is durable, whatever becomes of later ones.
	floor       uint64
	retired     bool
	truncations uint64 // truncations since Open
}

// vote is the last vote; candidate is nil when there was none.
type vote struct {
	term      uint64
	candidate []byte
}

func (s *logState) exists() bool {
	return s.boundary != 0 || s.term != 0 || s.vote.candidate != nil
}

func (s *logState) highWaterMark() highWaterMark {
	return highWaterMark{
		last: s.last, lastTerm: s.lastTerm, term: s.term, voteTerm: s.vote.term,
		floor: max(s.floor, s.ingest.Index),
	}
}

func (g *Group) readState() logState {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.state
}

// change publishes what fn does to the state. Writer only.
func (g *Group) change(fn func(*logState)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn(&g.state)
}

// FirstIndex is the boundary's index, 0 without a log (see the package comment).
func (g *Group) FirstIndex() (uint64, error) {
	s := g.readState()
	return s.boundary, g.checkRetired(s)
}

// LastIndex is the index of the last durable entry, or of the boundary when
// there is none after it; 0 without a log.
func (g *Group) LastIndex() (uint64, error) {
	s := g.readState()
	return s.last, g.checkRetired(s)
}

// checkRetired refuses calls on a retired replica's log.
func (g *Group) checkRetired(s logState) error {
	if !s.retired {
		return nil
	}
	err := kverr.New(kverr.Closed, "logstore: group %d: replica %d was retired and its log is gone", g.id, s.replica)
	err.Shard = g.id
	return err
}

// retiredRefusal is the same for the writer. Writer only.
func (g *Group) retiredRefusal() error { return refusal{g.checkRetired(g.state)} }

// GetLog reads one entry into out, or answers raft.ErrLogNotFound itself. Data
// and Extensions are shared and must not be changed. At a boundary of a new log or
// an ingest there is no entry; it answers one of type LogBoundary with the
// boundary's term, for raft's comparison with the previous entry. For a damaged
// entry it returns an error that raft must not be given: see [IsDamagedEntry].
func (g *Group) GetLog(index uint64, out *raft.Log) error {
	for s := g.readState(); ; {
		if err := g.checkRetired(s); err != nil {
			return err
		}
		if s.boundary == 0 || index < s.boundary || index > s.last {
			return raft.ErrLogNotFound
		}
		if index == s.boundary && !s.boundaryStored {
			*out = raft.Log{Index: index, Term: s.boundaryTerm, Type: LogBoundary}
			return nil
		}
		if g.db.cache.get(g.id, index, out) {
			return nil
		}
		l, err := g.readEntry(index)
		if err == nil {
			*out = l
			return nil
		}
		if err == errUnanswered {
			return g.db.answer(err)
		}
		if IsDamagedEntry(err) {
			return err
		}
		before := s
		if s = g.readState(); errors.Is(err, segments.ErrNotFound) && s.truncations != before.truncations {
			continue // it was truncated meanwhile, and may have been written again
		}
		// Raft panics on any other error than ErrLogNotFound, or takes it for a
		// missing entry and carries on with a log it cannot read.
		return g.Halt(fmt.Errorf("logstore: group %d: read entry %d of %d..%d: %w", g.id, index, s.boundary, s.last, err))
	}
}

// readEntry reads an entry from the database.
func (g *Group) readEntry(index uint64) (raft.Log, error) {
	if err := g.db.enter(); err != nil {
		return raft.Log{}, err
	}
	defer g.db.users.Done()
	return g.db.readEntry(g.id, index)
}

// termAt is the term of an index from first to last, or 0 if that entry is damaged. Writer only.
func (g *Group) termAt(index uint64) (uint64, error) {
	switch s := &g.state; index {
	case s.boundary:
		return s.boundaryTerm, nil
	case s.last:
		return s.lastTerm, nil
	}
	var l raft.Log
	if g.db.cache.get(g.id, index, &l) {
		return l.Term, nil
	}
	l, err := g.db.readEntry(g.id, index)
	if err != nil && !IsDamagedEntry(err) {
		return 0, fmt.Errorf("logstore: group %d: read term of entry %d: %w", g.id, index, err)
	}
	return l.Term, nil
}

// StoreLog is StoreLogs with one entry.
func (g *Group) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// StoreLogs makes entries durable. They continue the log, or replace its end
// from the first entry's index on. See LS1 for errors.
func (g *Group) StoreLogs(logs []*raft.Log) error {
	return g.storeLogs(&appendOp{group: g, logs: logs})
}

func (g *Group) storeLogs(op *appendOp) error {
	if len(op.logs) == 0 {
		return nil
	}
	bytes := 0
	for _, l := range op.logs {
		bytes += entryKeyLen + entrySize(l)
	}
	return g.db.answer(g.db.submit(&request{op: op, group: g, bytes: bytes}))
}

// StoreLeaderLogs is StoreLogs for a leader: it returns when the entries can be read, so that
// they are sent to followers while they are synced here. Whoever counts this replica among
// those that have an entry waits for Synced first.
//
// Unless it is nil, onSynced is called with the last index once the entries are durable, before Synced
// shows it. It runs on the writer of all groups and must not block.
func (g *Group) StoreLeaderLogs(logs []*raft.Log, onSynced func(last uint64)) error {
	return g.storeLogs(&appendOp{group: g, logs: logs, early: true, onSynced: onSynced})
}

// Synced returns nil if the entries up to index are durable, and otherwise what is closed when
// they are. On a dead database that is never.
func (g *Group) Synced(index uint64) <-chan struct{} {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.untilSynced == nil || index < g.unsyncedFrom {
		return nil
	}
	return g.untilSynced
}

// synced says that all entries are durable. Writer only.
func (g *Group) synced() {
	g.db.highWater.note(g)
	if g.onSynced != nil {
		g.onSynced(g.state.last)
		g.onSynced = nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.untilSynced)
	g.untilSynced = nil
}

// DeleteRange truncates the log's beginning (min at or below FirstIndex) or its
// end (max at or past LastIndex). Truncating the beginning moves the boundary to
// max and is durable some time later; truncating the end is durable no later
// than the next StoreLogs. See LS1 for errors.
func (g *Group) DeleteRange(min, max uint64) error {
	return g.db.answer(g.db.submit(&request{op: &deleteRangeOp{group: g, min: min, max: max}, group: g}))
}

// The three keys of raft.StableStore, as raft spells them. Raft keeps nothing
// else there, and a key we do not know could not be guarded.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
)

func (g *Group) unknownKey(key []byte) error {
	return kverr.New(kverr.Internal, "logstore: group %d: raft uses the stable key %q, which this version does not support", g.id, key)
}

// SetUint64 stores CurrentTerm durably, unless it is stored already, and holds
// LastVoteTerm back until the candidate is known (S3). A lower term is refused:
// raft then stops the process, which is right, as two of its goroutines must
// disagree about the term.
func (g *Group) SetUint64(key []byte, v uint64) error {
	switch string(key) {
	case keyCurrentTerm:
		if s := g.readState(); s.term == v && !s.retired {
			return nil // raft rewrites it at every start: an fsync per group
		}
		return g.db.answer(g.db.submit(&request{op: &termOp{group: g, term: v}, group: g}))
	case keyLastVoteTerm:
		g.mu.Lock()
		defer g.mu.Unlock()
		g.staged = v
		return nil
	}
	return g.unknownKey(key)
}

// GetUint64 answers 0 for what was never stored.
func (g *Group) GetUint64(key []byte) (uint64, error) {
	s := g.readState()
	switch string(key) {
	case keyCurrentTerm:
		return s.term, g.checkRetired(s)
	case keyLastVoteTerm:
		return s.vote.term, g.checkRetired(s)
	}
	return 0, g.unknownKey(key)
}

// Set stores LastVoteCand together with the term staged before it, durably.
func (g *Group) Set(key, candidate []byte) error {
	if string(key) != keyLastVoteCand {
		return g.unknownKey(key)
	}
	g.mu.Lock()
	v := vote{term: g.staged, candidate: append([]byte{}, candidate...)}
	g.staged = 0
	g.mu.Unlock()
	return g.db.answer(g.db.submit(&request{op: &voteOp{group: g, vote: v}, group: g}))
}

// Get answers nil for a vote never given.
func (g *Group) Get(key []byte) ([]byte, error) {
	if string(key) != keyLastVoteCand {
		return nil, g.unknownKey(key)
	}
	s := g.readState()
	return bytes.Clone(s.vote.candidate), g.checkRetired(s)
}

// termOp raises CurrentTerm.
type termOp struct {
	group *Group
	term  uint64
}

func (o *termOp) stage(b *batch) error {
	g, s := o.group, &o.group.state
	switch {
	case s.retired:
		return g.retiredRefusal()
	case o.term < s.term:
		return refuse(kverr.Internal, g.id, "current term %d must not decrease to %d", s.term, o.term)
	case o.term == s.term:
		return nil
	}
	b.setRecord(recordKey(g.id, kindTerm), numbers(o.term))
	return nil
}

func (o *termOp) publish() {
	o.group.change(func(s *logState) { s.term = o.term })
	o.group.db.highWater.note(o.group)
}

// voteOp records a vote.
type voteOp struct {
	group *Group
	vote  vote
}

func (o *voteOp) stage(b *batch) error {
	g, s, v := o.group, &o.group.state, o.vote
	reason, quarantined := g.db.members.quarantine(Member{g.id, s.replica})
	switch {
	case s.retired:
		return g.retiredRefusal()
	case quarantined:
		return refuse(kverr.Internal, g.id, "replica %d is quarantined and cannot vote: %s", s.replica, reason)
	case v.term == 0:
		return refuse(kverr.Internal, g.id, "the vote has a candidate but no term")
	case v.term > s.term:
		return refuse(kverr.Internal, g.id, "cannot vote in term %d while the current term is %d", v.term, s.term)
	case v.term < s.vote.term:
		return refuse(kverr.Internal, g.id, "cannot vote in term %d after voting in term %d", v.term, s.vote.term)
	case v.term == s.vote.term && !bytes.Equal(v.candidate, s.vote.candidate):
		return refuse(kverr.Internal, g.id, "cannot vote twice in term %d", v.term)
	case v.term == s.vote.term:
		return nil
	}
	b.setRecord(recordKey(g.id, kindVote), encodeVote(v))
	b.votes = true
	return nil
}

func (o *voteOp) publish() {
	o.group.change(func(s *logState) { s.vote = o.vote })
	o.group.db.highWater.note(o.group)
}
