package flow

import (
	"math"
	"sync/atomic"
)

const (
	// burstShare is the part of a memtable by which a follower may exceed its budget.
	burstShare = 8
	// portionShare is the part of a memtable that a follower applies of its backlog at once.
	portionShare = 4
)

// Node is a node's part in flow control. Observe is for one goroutine, and the other methods are safe
// for concurrent use.
type Node struct {
	memTableBytes   uint64
	maxBacklogBytes int64

	budget  *Budget
	rate    atomic.Uint64 // the latest budget; 0 for none
	applied atomic.Uint64 // bytes of entries, of all shards
}

// NewNode returns a node without a limit, whose replicas may each defer maxBacklogBytes.
func NewNode(memTableBytes uint64, maxBacklogBytes int64) *Node {
	return &Node{memTableBytes: memTableBytes, maxBacklogBytes: maxBacklogBytes, budget: NewBudget(memTableBytes)}
}

// Observe derives the budget from a new sample, in which it fills in Applied.
func (n *Node) Observe(s Storage) {
	s.Applied = n.applied.Load()
	n.rate.Store(encodeBudget(n.budget.Observe(s)))
}

// Budget returns how many bytes of entries per second the node can absorb, or 0 if it needs no limit.
func (n *Node) Budget() uint64 { return n.rate.Load() }

// Share is [Share] for the node's current budget.
func (n *Node) Share(total, highest float64) float64 {
	if budget := n.Budget(); budget != 0 {
		return Share(float64(budget), total, highest)
	}
	return Unlimited
}

// encodeBudget converts a rate to the form in which 0 means no limit.
func encodeBudget(rate float64) uint64 {
	if rate >= math.MaxInt64 {
		return 0
	}
	return max(uint64(rate), 1)
}

// Replica is a replica's part. Observe, Rate and Budget are for one goroutine.
type Replica struct {
	*Gate
	node    *Node
	applied atomic.Uint64 // bytes of entries
	intake  Intake
	rate    float64
}

// NewReplica returns the state of a replica on the node. See GateOptions for vital.
func (n *Node) NewReplica(log Log, vital bool) *Replica {
	r := &Replica{node: n}
	r.Gate = NewGate(GateOptions{
		Log: log, Intake: &r.intake, Vital: vital,
		PortionBytes: int64(n.memTableBytes / portionShare), MaxBacklogBytes: n.maxBacklogBytes,
	})
	return r
}

// NoteApplied counts entries that the replica has applied.
func (r *Replica) NoteApplied(bytes uint64) {
	r.applied.Add(bytes)
	r.node.applied.Add(bytes)
}

// Observe takes the next sample, in which it fills in Bytes.
func (r *Replica) Observe(p Progress) {
	p.Bytes = r.applied.Load()
	r.rate = r.intake.Observe(p)
}

// Rate returns the rate at which the replica has recently applied entries.
func (r *Replica) Rate() float64 { return r.rate }

// Budget takes the replica's share, and returns what it asks of its leader, or 0 for no limit.
func (r *Replica) Budget(share float64) uint64 {
	return encodeBudget(r.intake.Budget(share, float64(r.node.memTableBytes/burstShare)))
}
