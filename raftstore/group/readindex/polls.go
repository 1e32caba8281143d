package readindex

import (
	"context"
	"runtime"
	"sync"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// pollOverlap is how long an unfinished poll keeps the next one from beginning, unless it has
	// asked a distant node.
	pollOverlap = 10 * time.Millisecond
	// maxUnanswered bounds the polls that wait for one node. Later ones go without its answer, so that
	// they cannot fill the queue that Raft's messages to a slow node use too.
	maxUnanswered = 128
)

// Replica is a shard's replica on this node, as polls see it. Replicas are compared.
type Replica interface {
	// Standing describes the replica now. It returns false if a poll could prove nothing.
	Standing() (Standing, bool)
}

// AsyncReplica is a Replica whose readers cannot block in Prove.
type AsyncReplica interface {
	Replica
	// BeginPoll fixes the readers that wait now (R3). Its result is called once with their proof, and
	// must not block.
	BeginPoll() func(Proof)
}

// Standing is what a replica contributes to a poll.
type Standing struct {
	Shard shardmap.ShardID
	Term  uint64 // Raft's current term
	// Members are those of the configuration at the log index Configuration. They are read only.
	Members       []shardmap.Replica
	Configuration uint64
	// Leader is the node that the replica follows.
	Leader shardmap.NodeID
	// Lead is set if the replica leads Term itself.
	Lead Lead
}

// Lead is what a leader that is ready to serve says about its shard. Index is 0 for any other replica.
type Lead struct {
	Index         uint64 // Raft's commit index
	Configuration uint64 // log index of a configuration with the voters of its latest one
	ShardTime     uint64
	Clock         uint64 // shard time, even if entries with an earlier one are in flight
}

// Proof says how far a replica must have applied to show every write that was acknowledged before
// [Polls.Prove] was called. Index is 0 if the poll found no leader or no majority.
type Proof struct {
	Index, Term uint64
	ShardTime   uint64        // the leader's, when it named the index
	Clock       uint64        // as in Lead
	Own         bool          // this replica is the leader
	Began       time.Duration // R4: on the clock of ages
}

// SendPoll asks a node about its replicas, as transport.Network does.
type SendPoll func(node shardmap.NodeID, poll *peerv1.Poll, limit time.Duration, done func(*peerv1.PollResult, error))

// Polls finds the read indexes of many replicas, leaders and followers alike, in one round trip with
// one message per peer (R5, docs/design/reads.md). A replica asks the other voters whether they are in its term.
// The one that leads the term adds its commit index, and the replica counts the majority.
//
// Callers that arrive during a poll share the next one. Polls is safe for concurrent use.
type Polls struct {
	self  shardmap.NodeID
	send  SendPoll
	clock clock.Clock

	beginners sync.WaitGroup // the goroutines that begin polls for Ask

	mu         sync.Mutex
	closed     bool
	next       *poll           // that callers join; nil if there is none yet
	latest     <-chan struct{} // closed when the poll that began last has finished
	unanswered map[shardmap.NodeID]int
	distances  distances
	farthest   Distance // of the nodes that the latest poll has asked
}

// NewPolls returns the polls of a node.
func NewPolls(self shardmap.NodeID, send SendPoll, clk clock.Clock) *Polls {
	finished := make(chan struct{})
	close(finished)
	return &Polls{self: self, send: send, clock: clk, latest: finished, unanswered: make(map[shardmap.NodeID]int), distances: make(distances)}
}

// ForgetNodes drops the measured distances of the nodes that are gone.
func (ps *Polls) ForgetNodes(gone func(shardmap.NodeID) bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.distances.forget(gone)
}

// Prove returns one proof per replica. It takes at most about Timeout, and does not wait for the
// replicas that only other callers have named (P8). Its only error is that of ctx.
func (ps *Polls) Prove(ctx context.Context, replicas []Replica) ([]Proof, error) {
	p, w, previous := ps.join(replicas)
	if previous != nil {
		ps.awaitTurn(previous)
		ps.begin(p)
	}
	select {
	case <-w.settled:
		return p.proofs(w), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Ask is Prove for one replica, but does not block. It does nothing after Close.
func (ps *Polls) Ask(a AsyncReplica) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.closed {
		return
	}
	p, w, previous := ps.joinLocked([]Replica{a})
	w.async = a
	if previous == nil {
		return
	}
	ps.beginners.Go(func() {
		ps.awaitTurn(previous)
		runtime.Gosched() // reads that have already arrived on other connections join this poll
		ps.begin(p)
	})
}

// Close waits until the polls that Ask has requested have begun.
func (ps *Polls) Close() {
	ps.mu.Lock()
	ps.closed = true
	ps.mu.Unlock()
	ps.beginners.Wait()
}

// join adds a caller to the next poll. The first one gets the poll to wait for, and must then begin its own.
func (ps *Polls) join(replicas []Replica) (p *poll, w *waiter, previous <-chan struct{}) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.joinLocked(replicas)
}

func (ps *Polls) joinLocked(replicas []Replica) (p *poll, w *waiter, previous <-chan struct{}) {
	if ps.next == nil {
		ps.next, previous = newPoll(len(replicas)), ps.latest
	}
	return ps.next, ps.next.add(replicas), previous
}

func (ps *Polls) awaitTurn(previous <-chan struct{}) {
	select {
	case <-previous:
		return
	default:
	}
	ps.mu.Lock()
	interval, distant := ps.farthest.Interval()
	ps.mu.Unlock()
	if !distant {
		interval = pollOverlap
	}
	late := time.NewTimer(interval)
	defer late.Stop()
	select {
	case <-previous:
	case <-late.C:
	}
}

// begin closes a poll to further callers (R3), and only then looks at the replicas and asks the peers.
func (ps *Polls) begin(p *poll) {
	ps.mu.Lock()
	ps.next, ps.latest = nil, p.finished
	ps.mu.Unlock()
	all, sent := p.prepare(ps.self, ps.clock.Boot()), time.Now()
	ps.noteFarthest(all)
	for _, q := range all {
		if !ps.reserve(q.node) {
			p.count(q, nil)
			continue
		}
		ps.send(q.node, q.poll, Timeout, func(result *peerv1.PollResult, err error) { // an error is a missing answer
			ps.release(q.node, sent, err == nil)
			p.count(q, result)
		})
	}
}

func (ps *Polls) noteFarthest(asked []*questions) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.farthest = Distance{}
	for _, q := range asked {
		ps.farthest = ps.distances.farther(ps.farthest, q.node)
	}
}

func (ps *Polls) reserve(node shardmap.NodeID) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.unanswered[node] >= maxUnanswered {
		return false
	}
	ps.unanswered[node]++
	return true
}

func (ps *Polls) release(node shardmap.NodeID, sent time.Time, answered bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if answered {
		ps.distances.observe(node, sent, time.Since(sent))
	}
	if ps.unanswered[node]--; ps.unanswered[node] == 0 {
		delete(ps.unanswered, node)
	}
}
