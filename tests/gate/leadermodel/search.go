package leadermodel

import (
	"fmt"
	"slices"
)

// result is what a search has found.
type result struct {
	states int
	reads  [3][3]bool // by the leader that could serve one, and the newest leader at that time
	trace  []string   // a shortest way to a stale read, or nil
}

// arrival is the step by which a state was first reached.
type arrival struct {
	from int
	who  uint8
	what string
}

// search visits every state that a number of proposals can reach, or stops at the first stale read.
func search(mu mutant, proposals uint8) (r result) {
	start := state{proposals: proposals, leaders: [3]leader{{phase: ready}}}
	states, arrivals, known := []state{start}, []arrival{{}}, map[state]bool{start: true}
	m := model{mutant: mu}
	m.visit = func(who uint8, what string) {
		if !known[m.next] {
			known[m.next] = true
			states, arrivals = append(states, m.next), append(arrivals, arrival{r.states, who, what})
		}
	}
	for ; r.states < len(states); r.states++ {
		s := states[r.states]
		for i, l := range s.leaders {
			if !l.servesRead(mu) {
				continue
			}
			r.reads[i][s.term] = true
			if l.known.version != s.committed.version {
				r.trace = append(trace(arrivals, r.states), fmt.Sprintf("leader %d reads version %d instead of %d", i, l.known.version, s.committed.version))
				return r
			}
		}
		m.expand(s)
	}
	return r
}

func trace(arrivals []arrival, at int) (steps []string) {
	for ; at != 0; at = arrivals[at].from {
		steps = append(steps, fmt.Sprintf("leader %d %s", arrivals[at].who, arrivals[at].what))
	}
	slices.Reverse(steps)
	return steps
}
