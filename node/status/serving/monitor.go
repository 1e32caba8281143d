package serving

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// checkEvery applies while the node serves. Otherwise every tick checks, so that it returns at once.
	checkEvery = 500 * time.Millisecond
	// A problem counts after graceTimeouts election timeouts, but not before minGrace.
	graceTimeouts = 4
	minGrace      = 3 * time.Second
	// handOver is how long a leader that its peers cannot reach may need to notice that and to yield.
	handOver = 10 * time.Second
	// cutOffAfter is how long the requests of the HTTP and Redis ports wait for a leader (LH5).
	cutOffAfter = 5 * time.Second
)

// Problem says why a load balancer should prefer other nodes. It is empty for a node that serves.
type Problem string

// The problems, as the probes print them.
const (
	NoLeader    Problem = "this node reaches the leader of no shard"
	SomeLeaders Problem = "broken links keep this node from the leaders of some shards"
	Unreachable Problem = "most other nodes cannot reach this node"
	SlowNetwork Problem = "the network of this node is much slower than that of the others"
	noProblem   Problem = ""
)

// View is what a node knows about its cluster. None of the functions may block.
type View struct {
	Self shardmap.NodeID
	Map  func() *shardmap.Map
	Link func(shardmap.NodeID) linkhealth.Health
	// Follows returns the leader that the local replica of a shard knows, and false without a replica.
	Follows func(shardmap.ShardID) (leader shardmap.NodeID, here bool)
	// Leaderships returns what a peer has last said that it leads, and asks it again in the background.
	Leaderships func(shardmap.NodeID) []shardmap.LeaderHint
	// Alive reports whether gossip sees a node.
	Alive func(shardmap.NodeID) bool
	// Blamed reports whether most peers say that their links to this node are broken.
	Blamed func() bool
	// SlowNetwork reports whether this node is marked as slow because of its network.
	SlowNetwork     func() bool
	ElectionTimeout func() time.Duration
}

// Monitor holds the latest verdict. The zero value is that of a node that has not reached a leader yet.
// One goroutine calls Tick, and any may call the other methods.
type Monitor struct {
	problem atomic.Value // a Problem
	cutOff  atomic.Bool

	checked  time.Time
	troubled time.Time // since when every check has found a problem, or zero
	ledAt    time.Time // when a check has last found a leader
}

// Problem returns why the node does not serve, or "".
func (m *Monitor) Problem() Problem {
	if problem, known := m.problem.Load().(Problem); known {
		return problem
	}
	return NoLeader
}

// AtFault reports whether the node does not serve because of its own links, so that others do better.
func (m *Monitor) AtFault() bool {
	problem := m.Problem()
	return problem != noProblem && problem != NoLeader
}

// CutOff reports whether it is futile for a request to wait for a leader (LH5).
func (m *Monitor) CutOff() bool { return m.cutOff.Load() }

// Tick updates the verdict. It must be called several times a second.
func (m *Monitor) Tick(now time.Time, v *View) {
	if m.troubled.IsZero() && now.Sub(m.checked) < checkEvery {
		return
	}
	m.checked = now
	shards := dataShards(v.Map())
	problem := v.findProblem(now, shards)
	if problem != NoLeader || m.ledAt.IsZero() {
		m.ledAt = now
	}
	m.cutOff.Store(now.Sub(m.ledAt) > cutOffAfter+checkEvery && !slices.ContainsFunc(shards, v.mayElect))
	if problem == noProblem {
		m.troubled = time.Time{}
		m.problem.Store(problem)
		return
	}
	m.troubled = cmp.Or(m.troubled, now)
	confirmed := problem == Unreachable || problem == SlowNetwork // Other nodes have watched it for a while.
	grace := max(minGrace, graceTimeouts*v.ElectionTimeout())
	if problem == NoLeader && slices.ContainsFunc(shards, v.reachesQuorum) {
		grace += handOver // Otherwise one bad node that leads everything would take all others out of service.
	}
	if confirmed || now.Sub(m.troubled) >= grace {
		m.problem.Store(problem)
	}
}

// dataShards relies on the order of a map's records, in which the system shard is the last.
func dataShards(m *shardmap.Map) []shardmap.Record {
	records := m.Records()
	if last := len(records) - 1; last >= 0 && records[last].Shard == shardmap.SystemShard {
		return records[:last]
	}
	return records
}
