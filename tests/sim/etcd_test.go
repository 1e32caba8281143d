package sim

import (
	"errors"
	"testing"

	"github.com/ringfort/ringfort/tests/checker/revisions"
	"github.com/ringfort/ringfort/tests/fault"
)

func TestNS2_EW1_EW2_LT1_NamespacesUnderFaults(t *testing.T) {
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) { total.add(runPlan(t, newEtcdPlan(seed))) })
	summarize(t, "%v\n%d splits, %d merges, %d moves, faults %v", total.Etcd, total.Splits, total.Merges, total.Moves, total.Faults)
	err := enoughEtcd(total, runs)
	if runs >= 20 {
		err = errors.Join(err, reshaped(total), struck(total, fault.Crash, paused, fault.Isolate),
			exercised(total, runs/4, revisions.UnknownApplied, revisions.LargeDeletions, revisions.CompactedReads, revisions.CompactedWatches))
	}
	if err != nil {
		t.Errorf("%d scenarios prove too little: %v", runs, err)
	}
}

func enoughEtcd(r Report, runs int) error {
	return errors.Join(exercised(r, 10*runs, revisions.Writes, revisions.Reads, revisions.Events, revisions.Progress),
		exercised(r, runs, revisions.PastReads, revisions.ResumedWatches, revisions.Renewals, revisions.EndedLeases))
}

func exercised(r Report, least int, names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, atLeast(least, name, r.Etcd[name]))
	}
	return err
}
