package txnmodel

import (
	"fmt"
	"slices"
	"strings"
)

// scenario bounds a search. One search with every event would be far too large.
type scenario struct {
	stored values
	starts slotSet // the first slot of each shard
	calls  []call
	budget budget

	orderedOnly bool    // no attempt is parallel or delegated
	sharing     bool    // keys that are only read have shared locks
	queued      bool    // waiters are served in order; no call may be retried
	silent      slotSet // shards that never have a quorum; all coordinators are of this release
	lagging     bool    // a replica may fall behind
	faultless   bool    // only required steps are taken, and nothing times out
	oneSucceeds bool    // some call with a range must be answered
}

const (
	noCall = -1
	noSlot = -1
)

// actor is who takes a step. Attempts count from 1.
type actor struct{ call, attempt int }

// model enumerates the successors of a state.
type model struct {
	scenario
	mutant     mutant
	from, next state
	actor      actor
	busy       bool                        // a step that must happen is possible in from
	visit      func(what string, slot int) // is called with the successor in next
}

// offer visits the successor that change makes of next. The protocol may be relied on to take a
// required step eventually; faults, retries and delayed messages are not required.
func (m *model) offer(required bool, what string, slot int, change func()) {
	if m.faultless && !required {
		return
	}
	m.next = m.from
	change()
	if m.next != m.from {
		m.busy = m.busy || required
		m.visit(what, slot)
	}
}

func (m *model) must(what string, slot int, change func()) { m.offer(true, what, slot, change) }
func (m *model) may(what string, slot int, change func())  { m.offer(false, what, slot, change) }

func (m *model) mayStart(s *state, i int) bool { return !m.calls[i].follows || s.calls[i-1].answered }

func (m *model) expand(s *state) {
	m.from, m.busy = *s, false
	m.shardSteps()
	for i := range m.calls {
		m.actor = actor{call: i}
		switch c := &m.calls[i]; {
		case !m.mayStart(s, i):
		case c.holds && !m.holdSteps(i):
		case m.unread(i) != 0:
			m.viewSteps(i)
		case m.needsAdmission(i):
			m.admissionSteps(i)
		case c.kind == transaction:
			m.txnSteps(i, 0)
			m.txnSteps(i, 1)
		case s.calls[i].answered:
		case c.kind == write, c.kind == expiry:
			m.writeSteps(i)
		case c.kind == scan:
			m.scanSteps(i)
		case c.kind == reconciling:
			m.reconcileSteps(i)
		case c.kind == backup:
			m.backupSteps(i)
		case c.kind == sessionGet:
			m.must("reads", c.keys().first(), func() {
				m.next.start(i)
				m.next.reply(i, m.next.execute(c))
			})
		default:
			for slot := range c.keys().all {
				m.readSteps(i, slot)
			}
		}
	}
}

// result is what a search has found.
type result struct {
	states    int
	steps     map[string]bool // the kinds of step that were taken
	answered  bool            // in some run, every call was answered
	violation violation
	trace     string // a shortest way to the violation
}

// search visits every reachable state, or stops at the first violation.
func search(sc scenario, mu mutant) result {
	m := &model{scenario: sc, mutant: mu}
	start := state{starts: sc.starts, left: sc.budget}
	for slot, value := range sc.stored {
		start.apply(slot, put(value))
	}
	r := result{steps: make(map[string]bool)}
	states, parents, known := []state{start}, []int{0}, map[state]struct{}{start: {}}
	at := 0
	m.visit = func(what string, _ int) {
		r.steps[what] = true
		if _, ok := known[m.next]; !ok {
			known[m.next] = struct{}{}
			states, parents = append(states, m.next), append(parents, at)
		}
	}
	for ; at < len(states); at++ {
		s := &states[at]
		if m.expand(s); m.busy {
			continue
		}
		if r.violation = m.check(s); r.violation != none {
			r.trace = m.trace(states, parents, at) + "\n" + m.describe(s)
			break
		}
		r.answered = r.answered || !slices.ContainsFunc(s.calls[:len(sc.calls)], func(p progress) bool { return !p.answered })
	}
	r.states = len(states)
	return r
}

// trace finds the steps that led to a state again, which saves storing them during the search.
func (m *model) trace(states []state, parents []int, at int) string {
	var steps []string
	for ; at != 0; at = parents[at] {
		var step string
		m.visit = func(what string, slot int) {
			if step == "" && m.next == states[at] {
				if step = fmt.Sprintf("%-10s %s", m.name(m.actor), what); slot != noSlot {
					step += " " + keyNames[slot]
				}
			}
		}
		m.expand(&states[parents[at]])
		steps = append(steps, step)
	}
	slices.Reverse(steps)
	return strings.Join(steps, "\n")
}

func (m *model) name(a actor) string {
	if a.call == noCall {
		return "a shard"
	}
	name := fmt.Sprintf("%s %d", kindNames[m.calls[a.call].kind], a.call+1)
	if a.attempt > 0 {
		name += fmt.Sprintf(".%d", a.attempt)
	}
	return name
}
