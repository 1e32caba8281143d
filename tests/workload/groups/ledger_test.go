package groups

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheLedgerNoticesEachViolation(t *testing.T) {
	id, other := entryID{"s", "1-0"}, entryID{"s", "2-0"}
	ack := func(l *ledger, wasPending bool) {
		l.handled(id)
		l.acknowledged(id, wasPending)
	}
	for want, history := range map[string]func(*ledger){
		"<nil>":              func(l *ledger) { ack(l, true); l.delivered(id, "v", false, 1); ack(l, false) },
		"was lost":           func(*ledger) {},
		"twice as a new":     func(l *ledger) { l.delivered(id, "v", true, l.tick()) },
		"after it had been":  func(l *ledger) { ack(l, true); l.delivered(id, "v", false, l.tick()) },
		"acknowledged twice": func(l *ledger) { ack(l, true); ack(l, true) },
		"was not pending":    func(l *ledger) { ack(l, false) },
		"added as both":      func(l *ledger) { l.added(other, "v") },
		"has the values":     func(l *ledger) { l.added(id, "w") },
	} {
		l := newLedger()
		l.delivered(id, "v", true, l.tick())
		history(l)
		if got := fmt.Sprint(l.verdict()); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
