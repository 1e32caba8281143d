// Package failpoint names the places at which a test may crash a node: one
// before and after each step that must survive a crash.
//
// Code says where it is with Hit; a nil *Set, as in production, costs one
// comparison. A test gives a Set to the node under test, with a hook that crashes
// it (by fencing it and taking a clone of its disk) or only counts. There is no
// global state, so nodes and tests do not disturb each other.
//
// Goroutines and locks: Hit calls the hook on the caller's goroutine, with no lock
// held; the hook must not call back into the component that hit.
package failpoint

import (
	"maps"
	"slices"
	"sync"
)

// Name is a place in the code.
type Name string

// The places, in the order of the steps they stand between.
const (
	// A file of the data directory, which is replaced as a whole.
	IdentityWritten  Name = "identity/written"  // beside the old one, synced
	IdentityReplaced Name = "identity/replaced" // durably
	PlanWritten      Name = "plan/written"
	PlanReplaced     Name = "plan/replaced"
	MapWritten       Name = "map/written"
	MapReplaced      Name = "map/replaced"

	// Creation of a replica (rule L2).
	CreateWritten Name = "create/record-written" // the record is in the memtable
	CreateFlushed Name = "create/record-flushed"
	CreateLogged  Name = "create/log-written" // boundary and first term are synced

	// Truncation of a log.
	FlushBegun      Name = "flush/begun"
	FlushDone       Name = "flush/done"     // the state is durable, the log not cut yet
	LogCutBefore    Name = "log/cut-before" // nobody sees the entries any more, the boundary is not moved yet
	LogCut          Name = "log/cut"        // boundary moved, in the memtable
	LogAppendBefore Name = "log/append-before-sync"
	LogAppendAfter  Name = "log/append-after-sync"
	VoteBefore      Name = "log/vote-before-sync"
	VoteAfter       Name = "log/vote-after-sync"
	MarksWritten    Name = "log/marks-written"  // the high-water marks, beside the old ones, synced
	MarksReplaced   Name = "log/marks-replaced" // durably

	// Committed entries and the state.
	ApplyBefore Name = "apply/before-commit"
	ApplyAfter  Name = "apply/after-commit" // applied, nobody told yet

	// Leadership handed over on purpose.
	TransferBegun Name = "transfer/begun" // writes are refused, none is in flight
	TransferAsked Name = "transfer/asked" // raft was asked

	// A snapshot on its way and its ingest (rule L2).
	SnapshotBegun    Name = "snapshot/begun"     // sender is about to take its view
	SnapshotOpened   Name = "snapshot/opened"    // sender has its view
	SnapshotFileSent Name = "snapshot/file-sent" // sender
	SnapshotSent     Name = "snapshot/sent"      // sender, all files and their end
	SnapshotStaging  Name = "snapshot/staging"   // receiver has begun a staging directory
	SnapshotFileKept Name = "snapshot/file-kept" // receiver has synced one file
	SnapshotStaged   Name = "snapshot/staged"    // all files and the manifest are synced
	IngestTaken      Name = "ingest/taken"       // every byte was read again and is right
	IngestMarked     Name = "ingest/marked"      // the log database knows of it
	IngestFlushed    Name = "ingest/flushed"     // the old state is flushed
	IngestDone       Name = "ingest/ingested"    // the state is the snapshot's
	IngestLogged     Name = "ingest/log-written" // boundary is S, marker cleared
	IngestCleaned    Name = "ingest/cleaned"     // the staging directory is gone

	// Removal of a replica (rule L2).
	RemovalStopped    Name = "removal/stopped" // the group has stopped
	RemovalTombstoned Name = "removal/tombstoned"
	RemovalExcised    Name = "removal/excised"
	RemovalNoted      Name = "removal/noted"

	// The end of a replica whose neighbour has taken it in (rule L2).
	MergeFlushed    Name = "merge/flushed"
	MergeTombstoned Name = "merge/tombstoned"

	// Quarantine of a replica.
	QuarantineNoted Name = "quarantine/noted"

	// A transaction over several shards, on its coordinator.
	TxnBegun     Name = "txn/begun"     // the home shard has its locks and a pending record
	TxnPrepared  Name = "txn/prepared"  // another shard has voted
	TxnCommitted Name = "txn/committed" // only the home shard has applied it
	TxnResolved  Name = "txn/resolved"  // all shards have, and the client is not answered yet
	TxnAnswered  Name = "txn/answered"  // the record is still there
	TxnRefused   Name = "txn/refused"   // an attempt has to fall back to slot order, and still has its locks
)

var all = []Name{
	IdentityWritten, IdentityReplaced, PlanWritten, PlanReplaced, MapWritten, MapReplaced,
	CreateWritten, CreateFlushed, CreateLogged,
	FlushBegun, FlushDone, LogCutBefore, LogCut, LogAppendBefore, LogAppendAfter, VoteBefore, VoteAfter,
	MarksWritten, MarksReplaced, ApplyBefore, ApplyAfter, TransferBegun, TransferAsked,
	SnapshotBegun, SnapshotOpened, SnapshotFileSent, SnapshotSent, SnapshotStaging, SnapshotFileKept, SnapshotStaged,
	IngestTaken, IngestMarked, IngestFlushed, IngestDone, IngestLogged, IngestCleaned,
	RemovalStopped, RemovalTombstoned, RemovalExcised, RemovalNoted,
	MergeFlushed, MergeTombstoned, QuarantineNoted,
	TxnBegun, TxnPrepared, TxnCommitted, TxnResolved, TxnAnswered, TxnRefused,
}

// onOrder are the places that only an order leads to, which random runs do not give.
var onOrder = []Name{RemovalStopped, RemovalTombstoned, RemovalExcised, RemovalNoted, QuarantineNoted}

// All lists every place.
func All() []Name { return slices.Clone(all) }

// OnOrder lists the places that only an order leads to, the removal or the quarantine
// of a replica. Raftstore's tests come to them, the simulator to all others, and each
// fails when one of its places is never come to.
func OnOrder() []Name { return slices.Clone(onOrder) }

// OfCoordinator lists the places that follow the steps of a cross-shard transaction.
func OfCoordinator() []Name {
	return []Name{TxnBegun, TxnPrepared, TxnCommitted, TxnResolved, TxnAnswered, TxnRefused}
}

// Set is the failpoints of one node. The zero Set only counts; nil does nothing.
// Safe for concurrent use.
type Set struct {
	mu struct {
		sync.Mutex
		hits map[Name]int
		hook func(Name)
	}
}

// Hook makes Hit call fn from now on; nil ends that.
func (s *Set) Hook(fn func(Name)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.hook = fn
}

// Hit says that the code has come to a place.
func (s *Set) Hit(n Name) {
	if s != nil { // all that is left of it in production, where it is inlined
		s.hit(n)
	}
}

func (s *Set) hit(n Name) {
	s.mu.Lock()
	if s.mu.hits == nil {
		s.mu.hits = make(map[Name]int)
	}
	s.mu.hits[n]++
	hook := s.mu.hook
	s.mu.Unlock()
	if hook != nil {
		hook(n)
	}
}

// Hits is how often each place was come to.
func (s *Set) Hits() map[Name]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.mu.hits)
}
