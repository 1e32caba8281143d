package reads

import (
	"maps"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/state/replica"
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
	shared *Shared

	mu struct {
		sync.Mutex
		nodes map[shardmap.NodeID]*nodeRequests
	}
}

// nodeRequests is what is asked of one node.
type nodeRequests struct {
	waiting     map[*Reader]struct{} // for the next request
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

// enqueue has g go with the next request to a node.
func (ic *readIndexClient) enqueue(node shardmap.NodeID, rd *Reader) {
	ic.mu.Lock()
	n := ic.mu.nodes[node]
	if n == nil {
		n = &nodeRequests{waiting: make(map[*Reader]struct{})}
		ic.mu.nodes[node] = n
	}
	n.waiting[rd] = struct{}{}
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

// forget keeps a node for as long as a reader or a request refers to it.
func (ic *readIndexClient) forget(gone func(shardmap.NodeID) bool) {
	ic.mu.Lock()
	defer ic.mu.Unlock()
	maps.DeleteFunc(ic.mu.nodes, func(node shardmap.NodeID, n *nodeRequests) bool {
		return len(n.waiting) == 0 && n.outstanding == 0 && gone(node)
	})
}

// send sends one request with all that wait.
func (ic *readIndexClient) send(node shardmap.NodeID) {
	ic.mu.Lock()
	n := ic.mu.nodes[node]
	if n == nil || len(n.waiting) == 0 {
		ic.mu.Unlock()
		return
	}
	waiting := n.waiting
	n.waiting = make(map[*Reader]struct{})
	n.outstanding++
	sent := time.Now()
	n.lastSent = sent
	ic.mu.Unlock()

	at := ic.shared.Clock.Boot() // R4: before anything is asked
	var groups []uint64
	var members []*Reader
	var calls [][]*readCall
	for rd := range waiting {
		if h, _ := rd.role.Leader(); h.Node != node {
			continue // it has been replaced meanwhile, and the sweeper asks its successor
		}
		if c := rd.backlog.takeAsking(); len(c) > 0 { // R3: fixed before the message leaves
			noteAsked(c)
			groups, members, calls = append(groups, uint64(rd.shard)), append(members, rd), append(calls, c)
		}
	}
	if len(groups) == 0 {
		ic.finished(node)
		return
	}
	ic.shared.counters.indexRequests.Add(1)
	ic.shared.Network.ReadIndex(node, groups, readIndexTimeout, func(indexes []uint64, err error) {
		if err != nil {
			ic.shared.counters.indexFailures.Add(1)
			indexes = make([]uint64, len(groups))
		} else {
			ic.mu.Lock()
			n.distance.Observe(sent, time.Since(sent))
			ic.mu.Unlock()
		}
		for i, rd := range members {
			if indexes[i] == 0 {
				rd.backlog.awaitLeader(calls[i]...) // the sweeper asks again, or knows better by then
				continue
			}
			rd.NoteReadIndex(at, indexes[i])
			rd.release(indexes[i], calls[i])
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
func (rd *Reader) askLeader(c *readCall) {
	h, known := rd.role.Leader()
	if !known || h.Node == rd.shared.Self {
		rd.drop(c, rd.role.Unavailable())
		return
	}
	rd.backlog.awaitLeader(c)
	rd.shared.indexClient.enqueue(h.Node, rd)
}

// askLeaderAgain brings on what was not answered: to the leader that is known now, which
// may be this replica.
func (rd *Reader) askLeaderAgain() {
	h, known := rd.role.Leader()
	switch {
	case rd.role.Serves():
		for _, c := range rd.backlog.takeAsking() {
			rd.awaitReadIndex(c)
		}
	case known && h.Node != rd.shared.Self:
		rd.shared.indexClient.enqueue(h.Node, rd)
	case !known:
		for _, c := range rd.backlog.takeAsking() {
			rd.drop(c, rd.role.Unavailable())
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

// ServeReadIndex answers a peer: for each group that this replica leads, the index of
// a ReadIndex round that begins now. Groups without a quorum do not hold up the others.
func (s *Shared) ServeReadIndex(groups []uint64, answer func([]uint64)) {
	a := &indexAnswer{answer: answer}
	a.mu.indexes = make([]uint64, len(groups))
	a.mu.left = len(groups)
	if len(groups) == 0 || s.Engine.Failed() {
		answer(a.mu.indexes)
		return
	}
	deadline := time.Now().Add(indexRoundTimeout)
	for i, id := range groups {
		rd, ok := s.Find(shardmap.ShardID(id))
		if !ok {
			a.decide(i, 0)
			continue
		}
		c := &readCall{Read: &replica.Read{Deadline: deadline}, index: func(index uint64) { a.decide(i, index) }}
		c.Done = func(_ []replica.Value, _ uint64, err error) { a.decide(i, 0) } // it is refused, or told its index
		rd.read(c)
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
func (rd *Reader) answerPeers(index uint64, calls []*readCall) []*readCall {
	rest := calls[:0]
	for _, c := range calls {
		if c.index == nil {
			rest = append(rest, c)
			continue
		}
		if c.move(phaseWaiting, phaseAnswered) {
			c.index(index)
		}
		rd.backlog.remove(c)
	}
	return rest
}
