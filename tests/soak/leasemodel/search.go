package leasemodel

import (
	"fmt"
	"slices"
)

// actor is who takes a step.
type actor struct {
	role  string
	index uint8
}

func (a actor) String() string {
	if a.role == "" {
		return "-"
	}
	return fmt.Sprintf("%s %d", a.role, a.index)
}

// model enumerates the successors of a state.
type model struct {
	mutant     mutant
	streams    uint8 // how many are in use
	from, next state
	visit      func(who actor, what string) // is called with the successor in next
}

// step offers the successor that change makes of the current state.
func (m *model) step(who actor, what string, change func(s *state)) {
	m.next = m.from
	change(&m.next)
	m.visit(who, what)
}

func (m *model) expand(s *state) {
	m.from = *s
	m.timeSteps()
	m.raftSteps()
	for i := range uint8(len(s.leaders)) {
		m.leaderSteps(i)
	}
	for i := range m.streams {
		m.streamSteps(i)
		m.renewalSteps(i)
	}
	for i := range s.gets {
		m.getSteps(i)
	}
}

// result is what a search has found.
type result struct {
	states int
	seen   map[string]bool // the steps that were taken, and the kinds of hit that were possible
	trace  []string        // a shortest way to a stale hit, or nil
}

// The kinds of hit in result.seen.
const (
	hitWritten   = "a hit of a written value"
	hitDeposed   = "a hit under a deposed leader's lease"
	hitSuccessor = "a hit under the second leader's lease"
	hitBoth      = "hits in both clients"
)

// search visits every state that is reachable from start, or stops at the first stale hit.
func (m *model) search(start state) result {
	r := result{seen: make(map[string]bool)}
	states, parents, known := []state{start}, []int32{0}, map[state]struct{}{start: {}}
	var at int32
	m.visit = func(_ actor, what string) {
		if _, ok := known[m.next]; !ok {
			known[m.next], r.seen[what] = struct{}{}, true
			states, parents = append(states, m.next), append(parents, at)
		}
	}
	for ; int(at) < len(states); at++ {
		if stale := checkHits(&states[at], r.seen); stale != "" {
			r.trace = append(m.trace(states, parents, at), stale)
			break
		}
		m.expand(&states[at])
	}
	r.states = len(states)
	return r
}

// checkHits notes the hits that a state allows, and describes a stale one if there is any.
func checkHits(s *state, seen map[string]bool) (stale string) {
	for i, c := range s.clients {
		if !s.hit(i) {
			continue
		}
		if c.version != s.committed.version {
			return fmt.Sprintf("%-9v hits version %d, but version %d is committed", actor{"client", uint8(i)}, c.version, s.committed.version)
		}
		note := func(kind string, possible bool) {
			if possible {
				seen[kind] = true
			}
		}
		note(hitWritten, c.version > 0)
		note(hitDeposed, s.streams[c.stream].leader < s.term)
		note(hitSuccessor, s.streams[c.stream].leader > 0)
		note(hitBoth, s.hit(1-i))
	}
	return ""
}

// trace finds the steps that led to a state again, which saves storing them during the search.
func (m *model) trace(states []state, parents []int32, at int32) (steps []string) {
	for ; at != 0; at = parents[at] {
		var step string
		m.visit = func(who actor, what string) {
			if step == "" && m.next == states[at] {
				step = fmt.Sprintf("%-9v %s", who, what)
			}
		}
		m.expand(&states[parents[at]])
		steps = append(steps, step)
	}
	slices.Reverse(steps)
	return steps
}
