package readindex

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// round is one exchange with the voters. Its parts are fixed at its begin.
type round struct {
	owner    *Rounds
	parts    []*part
	finished chan struct{} // closed when every part is decided

	mu struct {
		sync.Mutex
		waiting   int // messages without an answer yet
		undecided int
		ended     bool
	}
}

// part is one group's part in a round. What answers change is guarded by round.mu.
type part struct {
	Member
	group  Group
	clocks []chan<- Clocks

	yes     int
	began   reading   // this node's wall clock; like wall, only if clocks are wanted
	wall    []reading // of the voters that answered before the part was decided
	floor   uint64    // the latest shard time that a voter knows of
	decided bool

	clocksBy time.Time // until when it may wait for more clocks than those of a majority
	waits    bool      // a timer ends that wait
}

type question struct {
	part    *part
	replica shardmap.ReplicaID
}

func (p *part) countSelf(clk clock.Clock) {
	if p.Self {
		p.yes = 1
	}
	if len(p.clocks) == 0 {
		return
	}
	p.clocksBy = time.Now().Add(Timeout / 2)
	p.began = reading{micros: clk.WallMicros(), mono: clk.Mono()}
	if p.Self {
		p.wall = append(p.wall, p.began)
	}
}

func (p *part) majority() bool { return p.yes > p.Voters/2 }

// firstWave asks, for each part, just enough voters, the fastest first. A node that is asked
// for another part anyway needs no further message, so it is preferred unless it is twice as slow.
// Any majority of the voters proves the same.
func (r *round) firstWave(rtt map[shardmap.NodeID]time.Duration) map[shardmap.NodeID][]question {
	out := make(map[shardmap.NodeID][]question)
	cost := func(v Voter) time.Duration {
		if len(out[v.Node]) > 0 {
			return rtt[v.Node] / 2
		}
		return rtt[v.Node]
	}
	for _, p := range r.parts {
		slices.SortFunc(p.Others, func(a, b Voter) int { return cmp.Or(cmp.Compare(cost(a), cost(b)), cmp.Compare(a.Node, b.Node)) })
		need := max(0, min(p.Voters/2+1-p.yes, len(p.Others)))
		for _, v := range p.Others[:need] {
			out[v.Node] = append(out[v.Node], question{p, v.Replica})
		}
		p.Others = p.Others[need:]
	}
	return out
}

// rest asks every voter that has not been asked, for parts without a majority.
func (r *round) rest() map[shardmap.NodeID][]question {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[shardmap.NodeID][]question)
	for _, p := range r.parts {
		if p.decided {
			continue
		}
		for _, v := range p.Others {
			out[v.Node] = append(out[v.Node], question{p, v.Replica})
		}
		p.Others = nil
	}
	return out
}

// awaitsClocksLocked reports whether a part with a majority waits briefly for its other voters. The
// slowest clock of a bare majority decides, so the others are needed if the clocks disagree (T1).
func (r *round) awaitsClocksLocked(p *part) bool {
	if len(p.wall) < 2 || len(p.wall) == p.Voters || r.mu.waiting == 0 && len(p.Others) == 0 {
		return false
	}
	wall := Clocks{wall: p.wall}.Wall(r.owner.clock.Mono())
	left := time.Until(p.clocksBy)
	if left <= 0 || slices.Max(wall)-slices.Min(wall) <= uint64(Timeout.Microseconds()) { // transit can explain that much
		return false
	}
	if !p.waits {
		p.waits = true
		time.AfterFunc(left, func() { r.answered(nil, transport.Confirmation{}) })
	}
	return true
}

// answered counts one node's answer and tells the readers of the parts that it decides.
func (r *round) answered(qs []question, a transport.Confirmation) {
	var won, lost []*part
	r.mu.Lock()
	if len(qs) > 0 {
		r.mu.waiting--
	}
	for i, q := range qs {
		if i < len(a.Same) && a.Same[i] {
			q.part.yes++
		}
		if len(q.part.clocks) == 0 || q.part.decided || i >= len(a.Same) {
			continue
		}
		// A voter that has not heard of the term yet still has a valid clock.
		if a.WallMicros != 0 {
			q.part.wall = append(q.part.wall, voterReading(q.part.began, a.WallMicros, r.owner.clock.Mono()))
		}
		if len(a.Times) > 0 {
			q.part.floor = max(q.part.floor, a.Times[i])
		}
	}
	toAsk := false
	for _, p := range r.parts {
		if !p.decided && p.majority() && !r.awaitsClocksLocked(p) {
			p.decided = true
			won = append(won, p)
			r.mu.undecided--
		}
		toAsk = toAsk || (!p.decided && len(p.Others) > 0)
	}
	over := r.mu.undecided == 0 || r.mu.waiting == 0 && !toAsk
	end := over && !r.mu.ended
	if end {
		r.mu.ended = true
		for _, p := range r.parts {
			if !p.decided {
				p.decided = true
				lost = append(lost, p)
			}
		}
	}
	r.mu.Unlock()

	for _, p := range won {
		r.owner.left(p.group)
		if p.Readers.Confirmed() {
			for _, ch := range p.clocks {
				ch <- Clocks{Voters: p.Voters, Floor: p.floor, wall: p.wall}
			}
		}
		r.owner.more(p.group)
	}
	for _, p := range lost {
		r.owner.left(p.group)
		p.Readers.Lost()
	}
	if end {
		close(r.finished)
		r.owner.roundEnded()
	}
}
