package divergence

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
)

// Log is the part of raft.LogStore that is needed to compare entries.
type Log interface {
	LastIndex() (uint64, error)
	GetLog(index uint64, out *raft.Log) error
}

// Error is the evidence that two logs have forked.
type Error struct {
	Index    uint64
	Conflict string
}

func (e *Error) Error() string { return fmt.Sprintf("log entry %d %s", e.Index, e.Conflict) }

// Tag makes a leader's empty entry differ from that of any other process.
func Tag(entry *raft.Log, nonce uint64) {
	if entry.Type == raft.LogNoop {
		entry.Extensions = binary.BigEndian.AppendUint64(nil, nonce)
	}
}

// Probe describes the entries of a leader's log at the given indexes. It omits compacted ones.
func Probe(log Log, indexes ...uint64) *peerv1.Probe {
	probe := new(peerv1.Probe)
	for _, index := range indexes {
		var entry raft.Log
		if last, err := log.LastIndex(); err == nil && index > last {
			probe.Entries = append(probe.Entries, &peerv1.EntryChecksum{Index: index})
		} else if log.GetLog(index, &entry) == nil {
			probe.Entries = append(probe.Entries, describe(&entry))
		}
	}
	return probe
}

// Check returns an *Error if a leader's probe or entries contradict a follower's log.
//
// The leader's term must be at least the follower's, and the follower's must have been read after
// applied. Only such a leader is guaranteed to have every entry up to applied.
func Check(log Log, applied uint64, probe *peerv1.Probe, entries []*raft.Log) error {
	for _, leaders := range probe.GetEntries() {
		if err := compare(log, applied, leaders); err != nil {
			return err
		}
	}
	for _, entry := range entries {
		if err := compare(log, applied, describe(entry)); err != nil {
			return err
		}
	}
	return nil
}

func compare(log Log, applied uint64, leaders *peerv1.EntryChecksum) error {
	index := leaders.GetIndex()
	if leaders.GetTerm() == 0 && index <= applied {
		return &Error{index, "is applied here, but the leader's log ends before it"}
	}
	var entry raft.Log
	if log.GetLog(index, &entry) != nil {
		return nil // compacted, or not received yet
	}
	switch own := describe(&entry); {
	case own.Term != leaders.GetTerm() && index <= applied:
		return &Error{index, fmt.Sprintf("was applied here with term %d, but has term %d on the leader", own.Term, leaders.GetTerm())}
	case own.Term != leaders.GetTerm():
		return nil // an uncommitted entry, which Raft replaces
	case own.Checksum != leaders.GetChecksum() && own.Checksum != 0 && leaders.GetChecksum() != 0:
		return &Error{index, fmt.Sprintf("differs from the leader's although both have term %d", own.Term)}
	}
	return nil
}

func describe(entry *raft.Log) *peerv1.EntryChecksum {
	d := &peerv1.EntryChecksum{Index: entry.Index, Term: entry.Term}
	if entry.Type != logstore.LogBoundary { // a boundary has no content
		sum := xxhash.NewWithSeed(uint64(entry.Type))
		_, _ = sum.Write(entry.Data) // a hash never fails
		_, _ = sum.Write(entry.Extensions)
		d.Checksum = sum.Sum64()
	}
	return d
}
