package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/checker/revisions"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/simkinds"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	// manyScenarios is from when on a run must have met every danger it is meant to;
	// about every third plan meets each.
	manyScenarios = 50
	// allTraps is from when on power must have been cut at every busy place: each then
	// has seven traps or more, of which about a third meet a cluster that stands still.
	allTraps = 200
)

// newTotal returns an empty report to which others can be added.
func newTotal() Report {
	return Report{
		Faults: make(map[fault.Kind]int), Messages: make(map[string]int), Traffic: make(map[string]int), Index: make(IndexReport),
		Failpoints: make(map[failpoint.Name]int), CutAt: make(map[failpoint.Name]int),
		Queues: make(workload.QueueActivity), Ports: make(map[portLoad]workload.PortActivity), Etcd: make(revisions.Counts),
	}
}

func TestRandomScenarios(t *testing.T) {
	total := newTotal()
	byFeature := make(map[string][]Report)
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		plan := randomPlanOf(t, seed)
		report := runPlan(t, plan)
		total.add(report)
		for _, name := range plan.Features {
			byFeature[name] = append(byFeature[name], report)
		}
	})
	checkCoverage(t, byFeature)
	t.Logf("%d scenarios: %d operations, %d acknowledged (%d writes), %d unknown, %d not applied\n"+
		"replicas compared meanwhile %d, moved %d, shards split %d, merged %d (%d refused); reads asked of deposed leaders %d, of lagging ones %d\nfaults %v\nmessages %v\nfailpoints %v\npower cut at %v\nmirrors %+v\ntraffic %v",
		runs**repeat, total.Ops, total.Acknowledged, total.Writes, total.Unknown, total.NotApplied,
		total.Compared, total.Moves, total.Splits, total.Merges, total.MergesRefused, total.AskedDeposed, total.AskedLagging, total.Faults, total.Messages, total.Failpoints, total.CutAt, total.Mirror, total.Traffic)
	summarizeTotal(t, total)
	if runs >= manyScenarios {
		if err := total.committed(); err != nil {
			t.Error(err)
		}
		for _, at := range failpoint.All() {
			if runs >= allTraps && slices.Contains(busyPlaces, at) && total.CutAt[at] == 0 {
				t.Errorf("%d scenarios cut no power at %s: the traps are not set", runs, at)
			}
			if total.Failpoints[at] == 0 && !slices.Contains(failpoint.OnOrder(), at) {
				t.Errorf("%d scenarios never came to %s", runs, at)
			}
		}
	}
	summarize(t, "%d snapshots of mirrors were checked", total.Copies)
	summarize(t, "consumers received %d changes, and were compacted %d times", total.Consumed, total.Compacted)
	if runs >= manyScenarios && (total.Consumed < total.Writes || total.Compacted == 0) {
		t.Errorf("%d scenarios no longer cover both replays and compactions", runs)
	}
	if runs >= manyScenarios && total.Moves < runs/4 {
		t.Errorf("%d scenarios moved %d replicas", runs, total.Moves)
	}
	if runs >= manyScenarios && total.Splits < runs/2 {
		t.Errorf("%d scenarios split %d shards", runs, total.Splits)
	}
	if runs >= manyScenarios && total.Merges < runs/2 {
		t.Errorf("%d scenarios merged %d shards", runs, total.Merges)
	}
	if runs >= manyScenarios && total.Compared < runs {
		t.Errorf("%d scenarios compared %d replicas in the middle of the faults", runs, total.Compared)
	}
	if index := total.Index; runs >= manyScenarios && (index[indexedKeys] < 100*runs || !index.complete()) {
		t.Errorf("%d scenarios compared too few indexed scans: %v", runs, index)
	}
	if runs >= manyScenarios && (total.AskedDeposed == 0 || total.AskedLagging == 0) {
		t.Errorf("%d scenarios asked %d reads of deposed leaders and %d of lagging ones: "+
			"the plans no longer reach what the read path is guarded against", runs, total.AskedDeposed, total.AskedLagging)
	}
}

// TestStorms looks for whoever waits for ever.
func TestStorms(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		runPlan(t, withRetention(newStorm(seed)))
	})
}

func summarizeTotal(t *testing.T, total Report) {
	ops, faults := total.Ops+total.Mirror.Ops, 0
	for _, n := range total.Traffic {
		ops += n
	}
	for _, n := range total.Faults {
		faults += n
	}
	summarize(t, "index compared with the slot merge: %v\n%d operations checked, %d faults of %d kinds", total.Index, ops, faults, len(total.Faults))
}

// randomPlanOf applies the flags to the plan of a seed.
func randomPlanOf(t *testing.T, seed uint64) Plan {
	hand := dealFeatures(seed)
	if *onlyFeatures != "" {
		var err error
		if hand, err = featuresNamed(*onlyFeatures); err != nil {
			t.Fatal(err)
		}
	}
	plan := newRandomPlan(seed, hand)
	if *wanted != "" && !slices.Contains(plan.Loads, *wanted) {
		plan.Loads[0] = *wanted
	}
	return plan
}

// stuck is when a scenario, which takes seconds, is taken for one that never ends. Virtual time
// says nothing about that: it stands still while goroutines keep each other busy.
const stuck = 5 * time.Minute

// inBubble runs a scenario that belongs to no kind. make test leaves these to the gate.
func inBubble(t *testing.T, scenario func(t *testing.T)) {
	testtier.Require(t, testtier.Gate)
	id := scenarioID{name: t.Name(), repeat: fmt.Sprintf("go test ./tests/sim -run '^%s$'", t.Name())}
	runScenario(t, id, scenario)
}

// scenarioID identifies a scenario in a failure that ends the process.
type scenarioID struct {
	kind   simkinds.Kind // the zero value if it belongs to none
	name   string
	repeat string // the command that runs it again
}

// runScenario runs one scenario in virtual time.
func runScenario(t *testing.T, id scenarioID, scenario func(t *testing.T)) {
	limit := stuck
	if raceDetector {
		limit *= 4 // the longest scenarios then take minutes
	}
	never := time.AfterFunc(limit, func() {
		debug.SetTraceback("all") // the scenario's own goroutines say what it waits for
		panic(fmt.Sprintf("%s is not over after %v; its log is in %s\nrepeat: %s", id.name, limit, *keep, id.repeat))
	})
	defer never.Stop()
	stopLimiting := limitMemory(id)
	defer stopLimiting()
	synctest.Test(t, scenario)
}

func runPlan(t *testing.T, plan Plan) Report {
	if *withLeases {
		plan.LeaderLeases = true
		plan.Holder = !slices.Contains(plan.Loads, workload.Cache) && !slices.Contains(plan.Loads, workload.ReadThrough)
	}
	t.Helper()
	if err := os.MkdirAll(*keep, 0o755); err != nil {
		t.Fatal(err)
	}
	log, err := os.CreateTemp(*keep, fmt.Sprintf("seed-%d-*.log", plan.Seed))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // when the cluster has stopped, which may hang as well
		err := log.Close()
		if !t.Failed() {
			err = errors.Join(err, os.Remove(log.Name()))
		}
		if err != nil {
			t.Error(err)
		}
	})
	report, ops, err := run(t, plan, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelInfo})))
	if err == nil {
		t.Logf("%+v", report)
		return report
	}
	path, saveErr := save(*keep, plan, ops)
	t.Errorf("%v\n%s%+v\nhistory: %s (saving: %v)\nlog: %s", err, plan, report, path, saveErr, log.Name())
	return report
}

func TestAPlanIsFixedByItsSeed(t *testing.T) {
	for seed := range uint64(50) {
		if a, b := randomPlanOf(t, seed).String(), randomPlanOf(t, seed).String(); a != b {
			t.Fatalf("seed %d gives two plans:\n%s\n%s", seed, a, b)
		}
	}
}
