package cleanup

import (
	"bytes"
	"cmp"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file audits the expiration index for stale entries, whose key is gone or has another expiration
// time (docs/design/exactly-once.md).

const (
	// One proposal removes at most maxStale entries, and makes each replica do at most maxKeyReads reads.
	maxStale    = 4096
	maxKeyReads = sweepBatch
	// readBytes is how much of a large value counts as a further read.
	readBytes = 4 << 10
	// liveReads is how many reads an audit spends on live entries per tick. Stale ones do not slow it down.
	liveReads = 128
)

// indexAudit is the progress of a leader's audit. Only its job uses it while that is running.
type indexAudit struct {
	scan    *indexScan // nil between audits
	endedAt uint64     // shard time

	// audited is the applied index at which the last audit began. Anybody may clear it to ask for another.
	audited atomic.Uint64
}

// due reports whether an audit is in progress, and begins one if it is time.
func (a *indexAudit) due(s Shard) bool {
	pause := auditPause
	if s.Urgent {
		pause = urgentPause
	}
	a.endedAt = cmp.Or(a.endedAt, s.Time)
	if a.scan == nil && a.audited.Load() != s.Index && s.Time >= a.endedAt+uint64(pause.Microseconds()) {
		a.scan = &indexScan{slot: s.Slots.From}
		a.audited.Store(s.Index)
	}
	return a.scan != nil
}

// unindex takes one step of the audit, and proposes the removal of what it finds.
func (r *Replica) unindex() (pause time.Duration, more bool) {
	a, shard := &r.index, r.env.Shard()
	step := indexStep{store: r.env.Deadlines, after: shard.Time, budget: liveReads}
	if shard.Urgent {
		step.budget = urgentRecords
	}
	err := a.scan.advance(&step, shard.Slots.To, r.deadlines.has)
	if err != nil {
		r.env.ReadFailed("could not audit the expiration index", err)
	}
	ops := step.ops()
	failed := err != nil || len(ops) > 0 && !r.propose(ops)
	if failed {
		a.audited.Store(0)
	}
	if err != nil || a.scan.slot >= shard.Slots.To {
		a.scan, a.endedAt = nil, shard.Time
	}
	return batchPause, a.scan != nil && !failed && len(ops) > 0 && step.budget > 0
}

// indexScan is a position in the expiration indexes of consecutive slots.
type indexScan struct {
	slot shardmap.Slot
	next []byte // nil at the start of the slot
}

// advance reads until the step is full or the slot end is reached.
func (s *indexScan) advance(step *indexStep, end shardmap.Slot, mayHaveEntries func(shardmap.Slot) bool) (err error) {
	for ; s.slot < end && !step.full(); s.slot++ {
		if s.next == nil && !mayHaveEntries(s.slot) {
			continue
		}
		if s.next, err = step.readSlot(s.slot, s.next); err != nil || s.next != nil {
			return err
		}
	}
	return nil
}

// indexStep collects stale entries by key, so that a key is read once however often it was rewritten.
type indexStep struct {
	store  state.Records
	after  uint64 // earlier entries are left to the sweep
	budget int    // the reads that remain for live entries

	keys         []*auditedKey
	byName       map[string]*auditedKey
	reads, stale int
}

type auditedKey struct {
	name    []byte
	slot    shardmap.Slot
	reads   int
	current uint64
	stale   []uint64 // ascending
}

func (s *indexStep) full() bool {
	return s.budget <= 0 || s.reads >= maxKeyReads || s.stale >= maxStale
}

// readSlot returns the first entry that it has left unread, or nil.
func (s *indexStep) readSlot(slot shardmap.Slot, from []byte) (next []byte, err error) {
	if from == nil {
		from = state.DeadlineKey(nil, slot, s.after, nil)
	}
	_, to := state.DeadlineSpan(slot)
	walkErr := s.store.Walk(from, to, false, func(entry, _ []byte) bool {
		if s.full() {
			next = bytes.Clone(entry)
			return false
		}
		err = s.inspect(entry)
		return err == nil
	})
	s.budget-- // for the seek
	return next, cmp.Or(walkErr, err)
}

func (s *indexStep) inspect(entry []byte) error {
	slot, deadline, name, ok := state.ParseDeadlineKey(entry)
	if !ok {
		return kverr.New(kverr.Internal, "malformed key %x in the expiration index", entry)
	}
	key := s.byName[string(name)]
	if key == nil {
		current, size, err := state.DeadlineOf(s.store, slot, name)
		if err != nil {
			return err
		}
		if s.byName == nil {
			s.byName = make(map[string]*auditedKey)
		}
		key = &auditedKey{name: bytes.Clone(name), slot: slot, reads: 1 + size/readBytes, current: current}
		s.keys, s.byName[string(name)] = append(s.keys, key), key
		s.reads += key.reads
	}
	if deadline == key.current {
		s.budget -= key.reads
	} else {
		key.stale = append(key.stale, deadline)
		s.stale++
	}
	return nil
}

func (s *indexStep) ops() (ops []state.Op) {
	for _, key := range s.keys {
		if len(key.stale) > 0 {
			ops = append(ops, state.Unindex(key.name, key.stale))
		}
	}
	return ops
}
