package fault

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is a kind of trouble.
type Kind string

// The kinds. Each says in which world it exists: S is the simulator, P is runs of
// real processes. Those that last are ended by the step's end.
const (
	// Processes and machines.
	Kill         Kind = "kill"          // P: SIGKILL one node; started again at the end
	KillMajority Kind = "kill majority" // P
	KillAll      Kind = "kill all"      // P
	Pause        Kind = "pause"         // P: SIGSTOP, SIGCONT at the end
	SlowNode     Kind = "slow node"     // P: stopped for most of each short period; see Stutter
	Crash        Kind = "crash"         // S: power cut of some nodes; part of what was not synced may survive
	CrashAll     Kind = "crash all"     // S: power cut of all
	Stop         Kind = "stop"          // S, P: graceful stop; started again at the end
	Rolling      Kind = "rolling"       // P: all nodes restarted gracefully, one after the other
	Readdress    Kind = "readdress"     // P: killed, and started again at once on another address
	Wipe         Kind = "wipe"          // P: started on an empty data directory for a while, then on its own again
	Failpoint    Kind = "failpoint"     // S, P: the process ends at a place between two steps that must survive it
	BlockLog     Kind = "block log"     // P: nobody reads what the process logs

	// The network between nodes.
	Isolate  Kind = "isolate"   // S, P: one node cut from the others, both ways; clients reach all
	Halves   Kind = "halves"    // P: the nodes in two parts that do not hear each other
	Ring     Kind = "ring"      // P: each node hears its two neighbours only
	Bridge   Kind = "bridge"    // P: two parts that only one node hears both of
	OneWay   Kind = "one-way"   // S, P: one link loses one direction
	Hold     Kind = "hold"      // S: no byte to or from a node, from clients either, then all of them
	Messages Kind = "messages"  // S, P: Raft's messages are dropped, delayed, duplicated, reordered
	SlowLink Kind = "slow link" // P: bytes to and from a node take their time, and few pass at once
	Reset    Kind = "reset"     // S, P: connections are reset, with answers on their way

	// Disks.
	DiskFails  Kind = "disk fails"  // S, P: writes or syncs of a node's disk fail
	DiskHangs  Kind = "disk hangs"  // S, P: syncs of a node's disk do not return
	DiskSlow   Kind = "disk slow"   // S, P: syncs take their time
	Freeze     Kind = "freeze"      // S: the disks of all nodes hang together, and thaw one after another
	DiskFull   Kind = "disk full"   // S, P: no space is left, and some is freed at the end
	DamageFile Kind = "damage file" // P: a byte of a node's file is flipped, or its end is cut off

	// Time and load.
	ClockJump     Kind = "clock jump"     // S, P: a wall clock is wrong by seconds or an hour, and right again
	ClockDrift    Kind = "clock drift"    // P: a wall clock runs too fast or too slow
	ClockDown     Kind = "clock down"     // S: a wall clock goes back while its node is down, for good
	Lag           Kind = "lag"            // S, P: a node's state machines fall behind their logs
	Transfer      Kind = "transfer"       // S, P: leaderships are handed around
	Move          Kind = "move"           // P: a replica goes to another node
	Split         Kind = "split"          // P: a shard is divided
	Merge         Kind = "merge"          // P: a shard takes in its neighbour
	SnapshotStorm Kind = "snapshot storm" // S, P: logs so short that whoever was away needs a snapshot

	// A leader that does not notice that others have elected another.
	Depose Kind = "depose" // S: the sluggish node is given every leadership, then cut off
	Deafen Kind = "deafen" // S: the same, but its confirm rounds get through
)

// HangEnds counts the hangs that were long enough to end the process.
const HangEnds Kind = "hang to the end"

// processKinds are those of real processes that plans draw, in the order of the help.
var processKinds = []Kind{
	Kill, KillMajority, KillAll, Pause, Stop, Rolling, Readdress, Failpoint, BlockLog,
	Isolate, Halves, Ring, Bridge, OneWay, Messages, SlowLink, Reset,
	DiskFails, DiskHangs, DiskSlow, DiskFull, ClockJump, ClockDrift, Lag, Transfer, Move, Split, Merge,
}

// ProcessKinds are the kinds that a plan for real processes may have.
func ProcessKinds() []Kind { return slices.Clone(processKinds) }

// ParseKinds reads names of ProcessKinds, LeaseKinds and SlowNode, separated by commas. SlowNode is
// not among the ProcessKinds, because that would change the plan of every seed.
func ParseKinds(list string) ([]Kind, error) {
	var kinds []Kind
	known := slices.Concat(processKinds, LeaseKinds(), []Kind{SlowNode})
	for name := range strings.SplitSeq(list, ",") {
		k := Kind(strings.TrimSpace(name))
		if !slices.Contains(known, k) {
			return nil, fmt.Errorf("%q is no fault; there are: %s", k, Join(known))
		}
		if !slices.Contains(kinds, k) {
			kinds = append(kinds, k)
		}
	}
	return kinds, nil
}

// Join lists kinds as ParseKinds reads them.
func Join(kinds []Kind) string {
	names := make([]string, len(kinds))
	for i, k := range kinds {
		names[i] = string(k)
	}
	return strings.Join(names, ", ")
}
