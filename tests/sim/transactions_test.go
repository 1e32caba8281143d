package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// Cross-shard transactions stay strictly serializable under all faults, and leave no locks.
func TestTransactions(t *testing.T) {
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		total.add(runPlan(t, newTransactionPlan(seed)))
	})
	if err := total.committed(); err != nil {
		t.Error(err)
	}
	counts := map[string]int{"split": total.Splits, "merge": total.Merges, "move": total.Moves,
		"snapshot": total.Failpoints[failpoint.IngestDone], "backup of the bank": total.BankBackups}
	var kills []string
	for _, at := range coordinatorPlaces {
		counts["kill at "+string(at)] = total.CutAt[at]
		kills = append(kills, fmt.Sprintf("%s %d", at, total.CutAt[at]))
	}
	for what, n := range counts {
		if n == 0 && runs >= manyScenarios {
			t.Errorf("%d scenarios had no %s", runs, what)
		}
	}
	ops := 0
	for _, n := range total.Traffic {
		ops += n
	}
	summarize(t, "%d operations checked\n"+
		"%d cross-shard commits; %d acknowledged transactions that wrote and spanned slots\ncoordinators killed at: %s\n"+
		"%d splits, %d merges, %d moves, %d snapshots installed, %d backups with an exact total",
		ops, total.commits(), total.SpanningWrites, strings.Join(kills, ", "),
		total.Splits, total.Merges, total.Moves, counts["snapshot"], total.BankBackups)
}

// A coordinator's node loses power after each step in turn, and stays down until others have taken over.
func TestACoordinatorIsKilledAfterEachStep(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	p := Plan{
		Seed: directedSeed, Nodes: 3, Shards: 8, Clients: 1, Sluggish: -1, Length: 200 * time.Millisecond,
		Loads: workload.CrossNames(), NoMirrors: true, SplitPause: time.Hour,
	}
	for _, at := range coordinatorPlaces {
		trap := fault.Step{At: p.Length, For: 2500 * time.Millisecond, Kind: fault.Failpoint, Nodes: []int{0, 1, 2}, Amount: slices.Index(failpoint.All(), at)}
		p.Steps, p.Length = append(p.Steps, trap), trap.End()+500*time.Millisecond
	}
	inBubble(t, func(t *testing.T) {
		r := runPlan(t, p)
		for _, at := range coordinatorPlaces {
			if r.CutAt[at] != 1 {
				t.Errorf("%d coordinators were killed at %s", r.CutAt[at], at)
			}
		}
	})
}

func TestARunWithoutCrossShardCommitsFails(t *testing.T) {
	commits := map[failpoint.Name]int{failpoint.TxnCommitted: 1}
	if (Report{SpanningWrites: 1}).committed() == nil || (Report{Failpoints: commits}).committed() == nil {
		t.Error("a run passes without a commit, or without an acknowledged write")
	}
	if err := (Report{SpanningWrites: 1, Failpoints: commits}).committed(); err != nil {
		t.Error(err)
	}
}
