// Package readindex proves that leaders of shards still lead, and up to which index their
// replicas must have applied before they serve a linearizable read (ReadIndex, Raft thesis
// 6.4). It costs no log write and trusts no clock.
//
// A round is for all groups of a node that have readers: for each it notes the term and
// the commit index, asks the voters' nodes in one message each "is your replica's term
// still this one?", and lets the readers go on when a majority of the voters said yes. A
// leader of a later term would have needed a vote from one of them, which raises the
// voter's term before the vote is sent; so no later leader had been elected when the round
// began, and the commit index noted then covers every write acknowledged before.
//
// The voters' clocks, which a new leader needs (rule T1), come with the answers.
package readindex

import (
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// Timeout ends a round; its readers go into the next one.
	Timeout = 500 * time.Millisecond
	// secondWave is how long a round waits for the voters it asked first before
	// it asks all others too. Distant voters get the time of their round trip in addition.
	secondWave = 2 * time.Millisecond
	// probeEvery is how often a round does not allow for that, so that it can find a nearer voter.
	probeEvery = 16
	// maxOverlapping is the number of open rounds from which a group that is in one joins no other.
	maxOverlapping = 2 * overlap
	// maxOpenRounds bounds the rounds that wait for slow voters at a time. A shard without a quorum
	// takes at most one of the places beyond maxOverlapping (P8).
	maxOpenRounds = maxOverlapping + 64
)

// Group is a shard's replica on this node, as rounds see it. Groups are compared.
type Group interface {
	// BeginRound fixes the readers that wait now (rule R3) and after that notes what they
	// wait for (R1, R2). It returns false when it needs no round: there are no readers, and
	// neither clocks nor a lease are wanted, or the replica does not lead and has refused them.
	BeginRound(clocks bool) (Member, bool)
	// HasReaders reports whether readers wait for the next round.
	HasReaders() bool
}

// Member is one group's part in a round.
type Member struct {
	Shard   shardmap.ShardID
	Term    uint64 // that the replica leads
	Voters  int    // in all, of the latest configuration
	Self    bool   // this replica is one of them
	Others  []Voter
	Readers Readers
}

// Voter is another replica that votes.
type Voter struct {
	Node    shardmap.NodeID
	Replica shardmap.ReplicaID
}

// Readers are those that a round was begun for.
type Readers interface {
	// Confirmed is called when a majority of the voters was still in the member's term.
	// It returns false when the replica does not lead it any more.
	Confirmed() bool
	// Lost is called when there was no majority. The readers may join the next round.
	Lost()
}

// Rounds runs the rounds of a node. Safe for concurrent use.
type Rounds struct {
	confirm Confirm
	clock   clock.Clock
	begun   atomic.Uint64
	wake    chan struct{} // capacity 1: a group has readers
	ended   chan struct{} // capacity 1: an open round ended
	closed  chan struct{}
	loops   sync.WaitGroup

	// These belong to loop.
	distant bool               // the latest round asked a distant voter
	spare   map[Group]struct{} // empty; it takes turns with mu.groups

	mu struct {
		sync.Mutex
		groups    map[Group]struct{}        // with readers for the next round
		clocks    map[Group][]chan<- Clocks // who wants clocks of the next round
		inRound   map[Group]int             // the number of open rounds that each is in
		distances distances
		rtt       map[shardmap.NodeID]time.Duration
		open      int
	}
}

// Confirm asks a node about the terms of its replicas, as transport.Network does.
type Confirm func(node shardmap.NodeID, qs []*peerv1.TermQuestion, limit time.Duration, done func(transport.Confirmation, error))

// New begins to run rounds.
func New(confirm Confirm, clk clock.Clock) *Rounds {
	r := &Rounds{confirm: confirm, clock: clk, wake: make(chan struct{}, 1), ended: make(chan struct{}, 1), closed: make(chan struct{})}
	r.mu.groups, r.spare = make(map[Group]struct{}), make(map[Group]struct{})
	r.mu.clocks = make(map[Group][]chan<- Clocks)
	r.mu.inRound = make(map[Group]int)
	r.mu.distances = make(distances)
	r.mu.rtt = make(map[shardmap.NodeID]time.Duration)
	r.loops.Go(r.loop)
	return r
}

// Close begins no more rounds.
func (r *Rounds) Close() {
	close(r.closed)
	r.loops.Wait()
}

// ForgetNodes drops the measured distances of the nodes that are gone.
func (r *Rounds) ForgetNodes(gone func(shardmap.NodeID) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.distances.forget(gone)
	maps.DeleteFunc(r.mu.rtt, func(node shardmap.NodeID, _ time.Duration) bool { return gone(node) })
}

// Begun is how many rounds were begun.
func (r *Rounds) Begun() uint64 { return r.begun.Load() }

// Enqueue has g's readers join the next round.
func (r *Rounds) Enqueue(g Group) {
	r.mu.Lock()
	r.mu.groups[g] = struct{}{}
	r.mu.Unlock()
	wake.Up(r.wake)
}

// AskClocks has the next round of g deliver the voters' clocks. Nothing comes of a round
// without a majority: whoever has waited for Timeout asks again.
func (r *Rounds) AskClocks(g Group) <-chan Clocks {
	answer := make(chan Clocks, 1)
	r.mu.Lock()
	r.mu.clocks[g] = append(r.mu.clocks[g], answer)
	r.mu.Unlock()
	wake.Up(r.wake)
	return answer
}

// loop starts rounds. With near voters, one round at a time gives the best batching, and only a round
// that meets a slow voter is left to finish beside the next. With distant voters, rounds overlap.
func (r *Rounds) loop() {
	late := time.NewTimer(secondWave)
	for {
		select {
		case <-r.closed:
			return
		case <-r.wake:
		}
		runtime.Gosched() // reads that have already arrived on other connections join this round
		round := r.begin()
		if round == nil {
			continue
		}
		questions, distance := r.firstWave(round)
		r.ask(round, questions)
		var interval time.Duration
		if interval, r.distant = distance.Interval(); r.distant {
			timeout := secondWave
			if r.Begun()%probeEvery != 0 {
				timeout += distance.roundTrip() * 5 / 4
			}
			r.loops.Go(func() { r.askRestAfter(round, time.NewTimer(timeout)) })
			late.Reset(interval)
			r.outlasts(round, late)
		} else {
			late.Reset(secondWave)
			r.askRestAfter(round, late)
		}
		if !r.awaitSlot() {
			return
		}
	}
}

// outlasts waits for a round, and reports whether it is still open when the timer fires.
func (r *Rounds) outlasts(round *round, late *time.Timer) bool {
	defer late.Stop()
	select {
	case <-late.C:
		return true
	case <-round.finished:
	case <-r.closed:
	}
	return false
}

func (r *Rounds) askRestAfter(round *round, late *time.Timer) {
	if r.outlasts(round, late) {
		r.ask(round, round.rest())
	}
}

func (r *Rounds) awaitSlot() bool {
	for {
		r.mu.Lock()
		open := r.mu.open
		r.mu.Unlock()
		if open < maxOpenRounds {
			return true
		}
		select {
		case <-r.ended:
		case <-r.closed:
			return false
		}
	}
}

// begin begins a round for all groups that have readers or want clocks.
func (r *Rounds) begin() *round {
	r.mu.Lock()
	groups := r.mu.groups
	r.mu.groups, r.spare = r.spare, groups
	defer clear(groups)
	var clocks map[Group][]chan<- Clocks
	if len(r.mu.clocks) > 0 {
		clocks, r.mu.clocks = r.mu.clocks, make(map[Group][]chan<- Clocks)
	}
	r.mu.Unlock()

	round := &round{owner: r, finished: make(chan struct{})}
	for g := range clocks {
		groups[g] = struct{}{}
	}
	for g := range groups {
		if r.postpone(g, clocks[g]) { // more brings them when that round is decided
			continue
		}
		m, ok := g.BeginRound(len(clocks[g]) > 0)
		if !ok {
			continue
		}
		r.mu.Lock()
		r.mu.inRound[g]++
		r.mu.Unlock()
		part := &part{Member: m, group: g, clocks: clocks[g]}
		part.countSelf(r.clock)
		round.parts = append(round.parts, part)
	}
	if len(round.parts) == 0 {
		return nil
	}
	round.mu.undecided = len(round.parts)
	r.mu.Lock()
	r.mu.open++
	r.mu.Unlock()
	r.begun.Add(1)
	return round
}

// postpone reports whether a group must wait for one of its open rounds, and then keeps who wants clocks.
func (r *Rounds) postpone(g Group, clocks []chan<- Clocks) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	busy := r.mu.inRound[g] > 0 && (!r.distant || r.mu.open >= maxOverlapping)
	if busy && len(clocks) > 0 {
		r.mu.clocks[g] = append(r.mu.clocks[g], clocks...)
	}
	return busy
}

// left notes that one of a group's rounds is decided.
func (r *Rounds) left(g Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.inRound[g]--; r.mu.inRound[g] == 0 {
		delete(r.mu.inRound, g)
	}
}

// more has what came while its group was in a round join the next one.
func (r *Rounds) more(g Group) {
	r.mu.Lock()
	clocks := len(r.mu.clocks[g])
	r.mu.Unlock()
	if clocks > 0 || g.HasReaders() {
		r.Enqueue(g)
	}
}

func (r *Rounds) roundEnded() {
	r.mu.Lock()
	r.mu.open--
	r.mu.Unlock()
	wake.Up(r.ended)
}

// firstWave chooses voters by how fast their nodes answered lately. Nobody else has the round yet.
func (r *Rounds) firstWave(round *round) (questions map[shardmap.NodeID][]question, farthest Distance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	questions = round.firstWave(r.mu.rtt)
	for node := range questions {
		farthest = r.mu.distances.farther(farthest, node)
	}
	return questions, farthest
}

func (r *Rounds) observe(node shardmap.NodeID, sent time.Time, answered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	took := Timeout // a silent voter goes to the end of the order
	if answered {
		took = time.Since(sent)
		r.mu.distances.observe(node, sent, took)
	}
	old, known := r.mu.rtt[node]
	if !known {
		old = took
	}
	r.mu.rtt[node] = old - old/8 + took/8
}

// ask sends each node its questions.
func (r *Rounds) ask(round *round, questions map[shardmap.NodeID][]question) {
	round.mu.Lock()
	round.mu.waiting += len(questions)
	round.mu.Unlock()
	for node, qs := range questions {
		wire := make([]*peerv1.TermQuestion, len(qs))
		for i, q := range qs {
			wire[i] = &peerv1.TermQuestion{
				Group: uint64(q.part.Shard), Replica: uint64(q.replica), Term: q.part.Term,
				WantTime: len(q.part.clocks) > 0,
			}
		}
		sent := time.Now()
		r.confirm(node, wire, Timeout, func(a transport.Confirmation, err error) {
			if err != nil {
				a = transport.Confirmation{}
			}
			r.observe(node, sent, err == nil)
			round.answered(qs, a)
		})
	}
	round.answered(nil, transport.Confirmation{}) // groups with this replica as the only voter need no answer
}
