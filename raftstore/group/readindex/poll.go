package readindex

import (
	"slices"
	"sync"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// poll is one exchange with the peers. Until it begins, the mutex of Polls guards it.
type poll struct {
	position map[Replica]int32 // in tallies
	began    time.Duration
	finished chan struct{} // closed when no caller waits any more

	mu      sync.Mutex
	tallies []tally
	waiters []*waiter
}

// tally counts the answers about one replica. Nothing changes once it is settled.
type tally struct {
	replica             Replica
	term, configuration uint64
	leader              shardmap.NodeID
	lead                Lead
	own                 bool
	voters, yes, asked  int32 // asked are the voters that have yet to answer
	settled             bool
}

// waiter is one call of Prove or Ask.
type waiter struct {
	tallies []int32
	open    []int32 // the end of tallies, from the first that is not settled
	settled chan struct{}

	async AsyncReplica // nil for Prove
	done  func(Proof)  // of that replica, once the poll has begun
}

// questions are what one node is asked.
type questions struct {
	node    shardmap.NodeID
	poll    *peerv1.Poll
	tallies []int32
}

func newPoll(replicas int) *poll {
	return &poll{position: make(map[Replica]int32, replicas), tallies: make([]tally, 0, replicas), finished: make(chan struct{})}
}

func (p *poll) add(replicas []Replica) *waiter {
	w := &waiter{tallies: make([]int32, len(replicas)), settled: make(chan struct{})}
	for i, r := range replicas {
		at, known := p.position[r]
		if !known {
			at = int32(len(p.tallies))
			p.position[r], p.tallies = at, append(p.tallies, tally{replica: r})
		}
		w.tallies[i] = at
	}
	w.open, p.waiters = w.tallies, append(p.waiters, w)
	return w
}

// prepare counts this node's own answers and returns the questions for the others.
func (p *poll) prepare(self shardmap.NodeID, now time.Duration) (all []*questions) {
	p.began = now
	for _, w := range p.waiters {
		if w.async != nil {
			w.done = w.async.BeginPoll() // R3: before the replica's own term counts
		}
	}
	for i := range p.tallies {
		t := &p.tallies[i]
		s, ok := t.replica.Standing()
		if !ok {
			t.settled = true
			continue
		}
		t.term, t.configuration, t.lead, t.own = s.Term, s.Configuration, s.Lead, s.Lead.Index != 0
		t.leader = s.Leader
		onlyLeader := !t.own && isMajorityWithLeader(self, &s)
		for _, m := range s.Members {
			if m.Role != shardmap.Voter {
				continue
			}
			if t.voters++; m.Node == self {
				t.yes++
				continue
			}
			if onlyLeader && m.Node != s.Leader {
				continue
			}
			t.asked++
			all = p.ask(all, m, &s, int32(i))
		}
		t.settle()
	}
	p.tell(p.wake())
	return all
}

// isMajorityWithLeader reports whether a follower needs no answer but that of its leader.
func isMajorityWithLeader(self shardmap.NodeID, s *Standing) bool {
	var voters, among int
	for _, m := range s.Members {
		if m.Role != shardmap.Voter {
			continue
		}
		voters++
		if m.Node == self || m.Node == s.Leader {
			among++
		}
	}
	return among > voters/2
}

// ask adds the question for one voter.
func (p *poll) ask(all []*questions, voter shardmap.Replica, s *Standing, tally int32) []*questions {
	at := slices.IndexFunc(all, func(q *questions) bool { return q.node == voter.Node })
	if at < 0 {
		most := len(p.tallies) - int(tally)
		list := func() []uint64 { return make([]uint64, 0, most) }
		poll := &peerv1.Poll{Groups: list(), Replicas: list(), Terms: list()}
		at, all = len(all), append(all, &questions{voter.Node, poll, make([]int32, 0, most)})
	}
	q := all[at]
	q.tallies = append(q.tallies, tally)
	q.poll.Groups = append(q.poll.Groups, uint64(s.Shard))
	q.poll.Replicas = append(q.poll.Replicas, uint64(voter.ID))
	q.poll.Terms = append(q.poll.Terms, s.Term)
	return all
}

// count takes in one node's answers, or nil if it gave none.
func (p *poll) count(q *questions, result *peerv1.PollResult) { p.tell(p.record(q, result)) }

// record is count under the lock. It returns the calls of Ask that are to be told their proofs.
func (p *poll) record(q *questions, result *peerv1.PollResult) []*waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, question := range result.GetLed() {
		if t := &p.tallies[q.tallies[question]]; !t.settled {
			t.lead = Lead{Index: result.Indexes[i], Configuration: result.Configurations[i], ShardTime: result.ShardTimeUs[i], Clock: result.ClockUs[i]}
		}
	}
	for i, at := range q.tallies {
		t := &p.tallies[at]
		if t.settled {
			continue
		}
		if t.asked--; result != nil && result.SameTerm[i] {
			t.yes++
		}
		t.settle()
		if q.node == t.leader && t.lead.Index == 0 { // no other voter has an index, and one may be silent
			t.settled = true
		}
	}
	return p.wake()
}

// hasQuorum reports whether the term has a leader, and a majority of the voters is still in it.
func (t *tally) hasQuorum() bool { return t.lead.Index != 0 && t.yes > t.voters/2 }

// proven is R5: the majority counts only if it is one of the voters that the leader has.
func (t *tally) proven() bool { return t.hasQuorum() && t.lead.Configuration == t.configuration }

func (t *tally) settle() { t.settled = t.hasQuorum() || t.asked == 0 }

// wake releases the callers whose tallies are all settled, and returns the calls of Ask among them.
func (p *poll) wake() (toTell []*waiter) {
	if len(p.waiters) == 0 {
		return nil
	}
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool {
		for len(w.open) > 0 && p.tallies[w.open[0]].settled {
			w.open = w.open[1:]
		}
		if len(w.open) == 0 {
			close(w.settled)
			if w.async != nil {
				toTell = append(toTell, w)
			}
		}
		return len(w.open) == 0
	})
	if len(p.waiters) == 0 {
		close(p.finished)
	}
	return toTell
}

// tell delivers the proofs for Ask. It runs without the lock, because reads may be answered at once.
func (p *poll) tell(toTell []*waiter) {
	for _, w := range toTell {
		w.done(p.proofs(w)[0])
	}
}

// proofs returns the outcome for a caller that was released.
func (p *poll) proofs(w *waiter) []Proof {
	proofs := make([]Proof, len(w.tallies))
	for i, at := range w.tallies {
		if t := &p.tallies[at]; t.proven() {
			proofs[i] = Proof{Index: t.lead.Index, Term: t.term, ShardTime: t.lead.ShardTime, Clock: t.lead.Clock, Own: t.own, Began: p.began}
		}
	}
	return proofs
}
