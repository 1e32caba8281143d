package raftstore

import (
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// indexRoundTimeout is how long a leader tries to find an index for a peer,
	// readIndexTimeout how long the peer waits for it.
	indexRoundTimeout = 400 * time.Millisecond
	readIndexTimeout  = 600 * time.Millisecond
	// indexGrace is how long the indexes of a request that are known wait for the
	// others, whose groups may have no quorum (P8); those are asked for again.
	indexGrace = 5 * time.Millisecond
	// nextRequestAfter is how long one request keeps those that come after it waiting,
	// maxOutstanding how many may be outstanding to one node.
	nextRequestAfter = 20 * time.Millisecond
	maxOutstanding   = 16
)

// readIndexClient asks leaders on other nodes for their read index: up to where a
// replica that does not lead must have applied before it serves a linearizable read.
// One request per pair of nodes is outstanding at a time, for all groups and readers
// that wait; those that come meanwhile go with the next, so a request's readers were
// there before it was sent (R3). Requests to a distant node overlap.
type readIndexClient struct {
	store *Store

	mu struct {
		sync.Mutex
		nodes map[shardmap.NodeID]*nodeRequests
	}
}

// nodeRequests is what is asked of one node.
type nodeRequests struct {
	waiting     map[*Group]struct{} // for the next request
	outstanding int
	lastSent    time.Time
	distance    readindex.Distance
}

// maySend reports whether the next request may leave, when a reader or an answer has arrived.
func (n *nodeRequests) maySend(answered bool) bool {
	if n.outstanding == 0 {
		return true
	}
	due := answered
	if interval, distant := n.distance.Interval(); distant {
		due = time.Since(n.lastSent) >= interval
	}
	return due && n.outstanding < maxOutstanding
}

func newReadIndexClient(s *Store) *readIndexClient {
	ic := &readIndexClient{store: s}
	ic.mu.nodes = make(map[shardmap.NodeID]*nodeRequests)
	return ic
}

// enqueue has g go with the next request to a node.
func (ic *readIndexClient) enqueue(node shardmap.NodeID, g *Group) {
	ic.mu.Lock()
	n := ic.mu.nodes[node]
	if n == nil {
		n = &nodeRequests{waiting: make(map[*Group]struct{})}
		ic.mu.nodes[node] = n
	}
	n.waiting[g] = struct{}{}
	free := n.maySend(false)
	ic.mu.Unlock()
	if free {
		ic.send(node)
	}
}

// sweep sends what waits for a request that takes long.
func (ic *readIndexClient) sweep(now time.Time) {
	ic.mu.Lock()
	var late []shardmap.NodeID
	for node, n := range ic.mu.nodes {
		if len(n.waiting) > 0 && n.outstanding < maxOutstanding && now.Sub(n.lastSent) >= nextRequestAfter {
			late = append(late, node)
		}
	}
	ic.mu.Unlock()
	for _, node := range late {
		ic.send(node)
	}
}

// send sends one request with all that wait.
func (ic *readIndexClient) send(node shardmap.NodeID) {
	ic.mu.Lock()
	n := ic.mu.nodes[node]
	if len(n.waiting) == 0 {
		ic.mu.Unlock()
		return
	}
	waiting := n.waiting
	n.waiting = make(map[*Group]struct{})
	n.outstanding++
	sent := time.Now()
	n.lastSent = sent
	ic.mu.Unlock()

	at := ic.store.opts.Clock.Boot() // R4: before anything is asked
	var groups []uint64
	var members []*Group
	var calls [][]*readCall
	for g := range waiting {
		if c := g.reads.takeAsking(); len(c) > 0 { // R3: fixed before the message leaves
			noteAsked(c)
			groups, members, calls = append(groups, uint64(g.shard)), append(members, g), append(calls, c)
		}
	}
	if len(groups) == 0 {
		ic.finished(node)
		return
	}
	ic.store.counters.indexRequests.Add(1)
	ic.store.opts.Network.ReadIndex(node, groups, readIndexTimeout, func(indexes []uint64, err error) {
		if err != nil {
			ic.store.counters.indexFailures.Add(1)
			indexes = make([]uint64, len(groups))
		} else {
			ic.mu.Lock()
			n.distance.Observe(sent, time.Since(sent))
			ic.mu.Unlock()
		}
		for i, g := range members {
			if indexes[i] == 0 {
				g.reads.awaitLeader(calls[i]...) // the sweeper asks again, or knows better by then
				continue
			}
			g.noteReadIndex(at, indexes[i])
			g.release(indexes[i], calls[i])
		}
		ic.finished(node)
	})
}

func (ic *readIndexClient) finished(node shardmap.NodeID) {
	ic.mu.Lock()
	n := ic.mu.nodes[node]
	n.outstanding--
	more := len(n.waiting) > 0 && n.maySend(true)
	ic.mu.Unlock()
	if more {
		ic.send(node)
	}
}

// askLeader has a read go to the leader's node, and refuses it when none is known.
func (g *Group) askLeader(c *readCall) {
	h, known := g.Leader()
	if !known || h.Node == g.store.opts.Self {
		g.drop(c, g.unavailable())
		return
	}
	g.reads.awaitLeader(c)
	g.store.indexClient.enqueue(h.Node, g)
}

// askLeaderAgain brings on what was not answered: to the leader that is known now, which
// may be this replica.
func (g *Group) askLeaderAgain() {
	h, known := g.Leader()
	switch {
	case g.serves():
		for _, c := range g.reads.takeAsking() {
			g.awaitReadIndex(c)
		}
	case known && h.Node != g.store.opts.Self:
		g.store.indexClient.enqueue(h.Node, g)
	case !known:
		for _, c := range g.reads.takeAsking() {
			g.drop(c, g.unavailable())
		}
	}
}

// indexAnswer collects the indexes for one peer's request.
type indexAnswer struct {
	answer func([]uint64)

	mu struct {
		sync.Mutex
		indexes []uint64
		left    int
		done    bool
		grace   *time.Timer
	}
}

// serveReadIndex answers a peer: for each group that this replica leads, the index of
// a ReadIndex round that begins now. Groups without a quorum do not hold up the others.
func (s *Store) serveReadIndex(groups []uint64, answer func([]uint64)) {
	a := &indexAnswer{answer: answer}
	a.mu.indexes = make([]uint64, len(groups))
	a.mu.left = len(groups)
	if len(groups) == 0 || s.dead.Load() {
		answer(a.mu.indexes)
		return
	}
	deadline := time.Now().Add(indexRoundTimeout)
	for i, id := range groups {
		g, ok := s.Group(shardmap.ShardID(id))
		if !ok {
			a.decide(i, 0)
			continue
		}
		c := &readCall{Read: &replica.Read{Deadline: deadline}, index: func(index uint64) { a.decide(i, index) }}
		c.Done = func(_ []replica.Value, _ uint64, err error) { a.decide(i, 0) } // it is refused, or told its index
		g.read(c)
	}
}

func (a *indexAnswer) decide(i int, index uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.done {
		return
	}
	a.mu.indexes[i] = index
	a.mu.left--
	switch {
	case a.mu.left == 0:
		a.finishLocked()
	case index > 0 && a.mu.grace == nil:
		a.mu.grace = time.AfterFunc(indexGrace, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.finishLocked()
		})
	}
}

func (a *indexAnswer) finishLocked() {
	if a.mu.done {
		return
	}
	a.mu.done = true
	if a.mu.grace != nil {
		a.mu.grace.Stop()
	}
	a.answer(append([]uint64(nil), a.mu.indexes...))
}

// answerPeers answers the questions of peers among the reads of a round, and returns
// the others.
func (g *Group) answerPeers(index uint64, calls []*readCall) []*readCall {
	rest := calls[:0]
	for _, c := range calls {
		if c.index == nil {
			rest = append(rest, c)
			continue
		}
		if c.move(phaseWaiting, phaseAnswered) {
			c.index(index)
		}
		g.reads.remove(c)
	}
	return rest
}
