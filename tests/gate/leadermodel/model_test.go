package leadermodel

import (
	"flag"
	"strings"
	"testing"
)

var proposals = flag.Uint("model.proposals", 5, "how many writes, switches and splits the leaders may propose in all")

func TestLeasedReadsReturnTheLatestCommittedValue(t *testing.T) {
	r := search(correct, uint8(*proposals))
	if r.trace != nil {
		t.Fatalf("a read is stale:\n%s", strings.Join(r.trace, "\n"))
	}
	if want := [3][3]bool{{true, true, true}, {false, true, true}, {false, false, true}}; r.reads != want {
		t.Errorf("every leader should be able to read, also when it is deposed: %v", r.reads)
	}
	t.Logf("%d states", r.states)
}

func TestMutantsServeStaleReads(t *testing.T) {
	for _, mu := range []mutant{
		noWait, noMargin, earlyLook, countFromAnswer, noQuorum, useBeforeCommit, anySwitchEnables, useAfterOff,
		offWhileWaiting, splitWhileWaiting, splitKeepsLease, ignoreWrites, hastyRecovery, frozenClock,
	} {
		t.Run(string(mu), func(t *testing.T) {
			r := search(mu, 3)
			if r.trace == nil {
				t.Fatalf("no stale read in %d states", r.states)
			}
			t.Logf("the shortest trace:\n%s", strings.Join(r.trace, "\n"))
		})
	}
}
