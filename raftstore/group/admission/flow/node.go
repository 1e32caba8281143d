package flow

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// burstShare is the part of a memtable by which a follower may exceed its budget.
	burstShare = 8
	// portionShare is the part of a memtable that a follower applies of its backlog at once.
	portionShare = 4
)

// Node is a node's part in flow control. Observe and Distribute are each for one goroutine, and the other
// methods are safe for concurrent use.
type Node struct {
	id              shardmap.NodeID
	memTableBytes   uint64
	maxBacklogBytes int64

	budget  *Budget
	rate    atomic.Uint64 // the latest budget; 0 for none
	applied atomic.Uint64 // bytes of entries, of all shards
}

// NewNode returns a node without a limit, whose replicas may each defer maxBacklogBytes.
func NewNode(id shardmap.NodeID, memTableBytes uint64, maxBacklogBytes int64) *Node {
	return &Node{id: id, memTableBytes: memTableBytes, maxBacklogBytes: maxBacklogBytes, budget: NewBudget(memTableBytes)}
}

// Observe derives the budget from a new sample, in which it fills in Applied.
func (n *Node) Observe(s Storage) {
	s.Applied = n.applied.Load()
	n.rate.Store(encodeBudget(n.budget.Observe(s)))
}

// Budget returns how many bytes of entries per second the node can absorb, or 0 if it needs no limit.
func (n *Node) Budget() uint64 { return n.rate.Load() }

// encodeBudget converts a rate to the form in which 0 means no limit.
func encodeBudget(rate float64) uint64 {
	if rate >= math.MaxInt64 {
		return 0
	}
	return max(uint64(rate), 1)
}

// Replica is a replica's part.
type Replica struct {
	*Gate
	node    *Node
	applied atomic.Uint64 // bytes of entries
	intake  Intake
	rate    float64 // at which it has recently applied entries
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

// Member is a replica with its current progress.
type Member struct {
	*Replica
	Transport *transport.Group
	Applied   uint64
	Leader    *Leader // nil unless it leads
	Led       Shard
}

// Distribute divides the budget among the replicas, and sets the limits of those that lead. The system
// shard has neither. It reports whether the quorum of a shard waits for a snapshot.
func (n *Node) Distribute(now time.Duration, members []Member) (snapshotNeeded bool) {
	var total, highest float64
	for _, m := range members {
		m.rate = m.intake.Observe(Progress{
			At: now, Bytes: m.applied.Load(), Applied: m.Applied,
			Committed: m.Transport.KnownCommit().Index, Deferring: m.Transport.Deferring(),
		})
		total, highest = total+m.rate, max(highest, m.rate)
	}
	share := Unlimited
	if budget := n.Budget(); budget != 0 {
		share = Share(float64(budget), total, highest)
	}
	for _, m := range members {
		paced := !m.opts.Vital
		if paced {
			budget := m.intake.Budget(share, float64(n.memTableBytes/burstShare))
			m.Transport.SetWriteBudget(encodeBudget(budget))
		}
		if m.Leader == nil {
			continue
		}
		budgets, awaitsSnapshot := m.Leader.Review(now, m.Led)
		snapshotNeeded = snapshotNeeded || awaitsSnapshot
		if paced {
			m.Leader.Choose(now, m.rate, Limit{Rate: share, Node: n.id}, budgets)
		}
	}
	return snapshotNeeded
}
