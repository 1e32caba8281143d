package faults

// Set is all faults of one node; the zero Set is none.
type Set struct {
	// Links are by address of the peer, host:port as the peer advertises it: its gRPC
	// address, its gossip address, or each under a key of its own.
	Links map[string]Link `json:"links,omitempty"`
	Disk  Disk            `json:"disk,omitzero"`
	Clock Clock           `json:"clock,omitzero"`
	// StallApplyMS is how long every batch of log entries waits before it is applied.
	StallApplyMS int64 `json:"stall_apply_ms,omitempty"`
	// BlockLog: nobody takes the process's log output, as with a pipe whose reader
	// stands still.
	BlockLog bool `json:"block_log,omitempty"`
	// CrashAt is a failpoint, see Report.Failpoints. The next time the node comes
	// there its process exits at once with ExitCode, as if killed: nothing is written,
	// synced or said any more.
	CrashAt string `json:"crash_at,omitempty"`
}

// ExitCode is that of a process which came to its CrashAt.
const ExitCode = 8

// Link is what befalls the connections that this node dialled to an address. Gossip
// has datagrams too: those to and from a held gossip address are lost.
type Link struct {
	// HoldOut holds what this node sends: it is neither lost nor delivered until the
	// hold ends, then it is, in order. A few MiB are taken from the sender, then it
	// blocks. The end of a connection is held too: the peer does not hear of it.
	HoldOut bool `json:"hold_out,omitempty"`
	// HoldIn does that with what this node receives. With either, new connections to
	// the address wait until the hold, or the time of the one who dials, ends.
	HoldIn bool `json:"hold_in,omitempty"`
	// DelayMS is added each way, not to datagrams.
	DelayMS int64 `json:"delay_ms,omitempty"`
	// RateKiB is the most that travels each way, in KiB per second on each connection;
	// 0 is no limit.
	RateKiB int64 `json:"rate_kib,omitempty"`
	// Shares of the Raft messages (requests and answers, not snapshots) that this node
	// sends to the one whose gRPC address this is: those that are lost, that are sent
	// twice, and that are sent later by up to LateMS, overtaken by others. Together at
	// most 100.
	DropPercent      float64 `json:"drop_percent,omitempty"`
	DuplicatePercent float64 `json:"duplicate_percent,omitempty"`
	LatePercent      float64 `json:"late_percent,omitempty"`
	LateMS           int64   `json:"late_ms,omitempty"`
}

// Parts of the disk, for Disk.Scope.
const (
	ScopeAll   = "all"   // everything in the data directory
	ScopeLog   = "log"   // the database of the Raft logs
	ScopeState = "state" // the database of the state
)

// What fails, for Disk.Fail.
const (
	FailNothing = "none"
	FailSync    = "sync"  // syncs
	FailWrite   = "write" // everything that changes the disk, syncs among them
)

// Disk is what befalls the disk.
type Disk struct {
	// Scope is where Fail, HangSync, SlowSyncMS and FlipReadsPercent strike; default
	// ScopeAll.
	Scope string `json:"scope,omitempty"`
	// Fail is what fails with an I/O error; default FailNothing.
	Fail string `json:"fail,omitempty"`
	// HangSync: syncs do not return until this ends.
	HangSync bool `json:"hang_sync,omitempty"`
	// SlowSyncMS is how much longer each sync takes.
	SlowSyncMS int64 `json:"slow_sync_ms,omitempty"`
	// FreeBytes is what is free on the disk from the moment this value is put: writes
	// take from it, removed files give to it, and what finds no room fails with
	// ENOSPC. Nil: what the disk has.
	FreeBytes *int64 `json:"free_bytes,omitempty"`
	// FlipReadsPercent is the share of reads that return with one wrong bit.
	FlipReadsPercent float64 `json:"flip_reads_percent,omitempty"`
}

// Clock is what befalls the clocks. Only RatePPM affects the monotonic ones.
type Clock struct {
	// OffsetMS is how far the wall clock is ahead, or behind if negative.
	OffsetMS int64 `json:"offset_ms,omitempty"`
	// DriftPPM is how much too fast it goes from the moment this value is put, in
	// millionths; negative is too slow. Where it has drifted to, it stays until the
	// clock is healed altogether.
	DriftPPM int64 `json:"drift_ppm,omitempty"`
	// RatePPM is how much too fast the monotonic clocks run, in millionths; negative is
	// too slow. They keep what they have gained or lost. Timers are not affected.
	RatePPM int64 `json:"rate_ppm,omitempty"`
}

// Peer is another node, as it advertises itself.
type Peer struct {
	Address string // gRPC
	Gossip  string
}
