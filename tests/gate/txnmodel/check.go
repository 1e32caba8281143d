package txnmodel

import (
	"fmt"
	"strings"
)

// violation is a guarantee that a state breaks.
type violation string

const (
	none            violation = ""
	leftBehind      violation = "an intent or a record is left"
	neverAnswered   violation = "a write or a get is never answered"
	overtaken       violation = "a later transaction locks a key for which a write is waiting"
	starved         violation = "no call with a range succeeds"
	answersDiffer   violation = "two answers to one request differ"
	notSerializable violation = "no serial order explains the answers and the stored values"
)

// check returns the violation in a state in which the protocol has nothing left to do.
func (m *model) check(s *state) violation {
	succeeded := false
	for i, c := range m.calls {
		p := &s.calls[i]
		succeeded = succeeded || c.span != 0 && p.answered
		for _, a := range p.attempts {
			if a.record != noRecord || a.intents != [slots]uint8{} {
				return leftBehind
			}
		}
		if (c.kind == write || c.kind == linearizableGet) && m.mayStart(s, i) && !p.answered {
			return neverAnswered
		}
	}
	switch {
	case m.oneSucceeds && !succeeded:
		return starved
	case s.overtaken:
		return overtaken
	case s.contradicted:
		return answersDiffer
	case !m.explains(s, state{stored: m.stored}, 0):
		return notSerializable
	}
	return none
}

// explains reports whether the serial execution of the calls in placed, which led to serial, can be
// completed. It must contain each answered call once, may contain a call in doubt once, and must not
// contain a call that was reported as not applied.
func (m *model) explains(s *state, serial state, placed uint8) bool {
	complete := serial.stored == s.stored
	for i := range m.calls {
		p := &s.calls[i]
		if placed&(1<<i) != 0 || !p.answered && !p.inDoubt || p.notApplied {
			continue
		}
		complete = complete && !p.answered
		if p.after&^placed != 0 {
			continue
		}
		next, want, known := serial, p.answer, p.answered
		if !known && m.calls[i].span != 0 { // its writes depend on what it has scanned
			want, known = p.record, p.recorded
		}
		if a := next.execute(m.asExecuted(s, i)); (!known || a == want) && m.explains(s, next, placed|1<<i) {
			return true
		}
	}
	return complete
}

// describe lists what the clients have learned, and the stored values.
func (m *model) describe(s *state) string {
	var b strings.Builder
	for i := range m.calls {
		outcome := "not applied"
		if p := &s.calls[i]; p.answered {
			outcome = fmt.Sprintf("%+v", p.answer)
		} else if p.inDoubt && !p.notApplied {
			outcome = "outcome unknown"
		}
		fmt.Fprintf(&b, "%s: %s\n", m.name(actor{call: i}), outcome)
	}
	return fmt.Sprintf("%sstored: %v, at first %v", &b, s.stored, m.stored)
}
