package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/simkinds"
	"github.com/ringfort/ringfort/tests/workload"
	"github.com/ringfort/ringfort/tests/workload/etcdload"
	"github.com/ringfort/ringfort/tests/workload/groups"
)

// portOpsPerScenario is how many reads, and how many writes, each port must complete on average.
const portOpsPerScenario = 20

// coverage says what the scenarios with a feature must have done together to prove anything.
var coverage = []struct {
	feature string
	from    int // the number of scenarios from which it is demanded
	enough  func(total Report, runs int) error
}{
	{"settings", 2, func(r Report, runs int) error { return atLeast(runs, "changes", r.SettingChanges) }},
	{"maintenance", 2, func(r Report, runs int) error { return atLeast(runs, "cordons", r.Cordons) }},
	{"maintenance", 2, func(r Report, runs int) error { return atLeast(runs, "compactions", r.Compactions) }},
	{"purges", 6, func(r Report, _ int) error { return atLeast(1, "purges among the faults", r.Purges) }},
	{"factors", 2, func(r Report, runs int) error { return atLeast(runs, "changes", r.FactorChanges) }},
	{"moves", 2, func(r Report, _ int) error { return atLeast(2, "moves at once", r.MovesAtOnce) }},
	{"moves", 2, func(r Report, runs int) error { return atLeast(runs, "failovers", r.Failovers) }},
	{"spread-gets", 1, func(r Report, _ int) error { return atLeast(1, "gets that followers served", r.Spread.Probed) }},
	{"spread-gets", 20, func(r Report, _ int) error {
		return errors.Join(reshaped(r), struck(r, fault.Hold, fault.Isolate, fault.OneWay),
			atLeast(1, "spread gets of clients", r.Spread.OfClients),
			atLeast(1, "spread gets of keys with a TTL", r.Spread.ProbedWithTTL),
			atLeast(1, "writes across slots", r.SpanningWrites),
			atLeast(1, "changes of the factor", r.FactorChanges))
	}},
	{"leader-leases", 1, func(r Report, _ int) error { return atLeast(1, "leased reads", r.LeasedReads) }},
	{"leader-leases", 2 * allLeaseFaults, func(r Report, _ int) error {
		return errors.Join(reshaped(r), struck(r, usurp, fault.ClockRate), struck(r, leaderFaults...),
			atLeast(1, "leased reads of deposed leaders", r.DeposedLeasedReads),
			atLeast(1, "changes of settings", r.SettingChanges),
			atLeast(1, "leadership transfers", r.Transfers))
	}},
	{"mirrors", 2, func(r Report, runs int) error { return atLeast(20*runs, "snapshots", r.Copies) }},
	{"mirrors", 10, func(r Report, _ int) error {
		return errors.Join(atLeast(1, "commits across shards", r.commits()), struck(r, fault.Isolate),
			atLeast(1, "splits", r.Splits), atLeast(1, "merges", r.Merges))
	}},
	{"ports", 1, func(r Report, runs int) (err error) {
		for _, port := range workload.Ports() {
			activity := r.activity(port, workload.PortNames()...)
			err = errors.Join(err, activity.Enough(runs*portOpsPerScenario))
		}
		return err
	}},
	{"scripts", 1, enoughScripts},
	{"pipelines", 1, func(r Report, runs int) error {
		activity := r.activity(workload.Redis, workload.Pipelines)
		return activity.Enough(runs * portOpsPerScenario)
	}},
	{"queues", 1, func(r Report, _ int) error { return r.Queues.Enough() }},
	{"consumer-groups", 1, func(r Report, _ int) error { return groups.Enough(r.Traffic) }},
	{"trims", 1, func(r Report, _ int) error { return atLeast(1, "trims", r.Traffic[workload.Trims]) }},
	{"etcd", 2, enoughEtcd},
	{"recreations", 4, func(r Report, runs int) error {
		return errors.Join(exercised(r, runs, etcdload.Recreations, etcdload.ResumedAcross), exercised(r, 10*runs, etcdload.CheckedCaches),
			atLeast(1, "splits", r.Splits), struck(r, fault.Isolate))
	}},
}

func enoughScripts(r Report, runs int) error {
	activity := r.activity(workload.Redis, "registers")
	least := runs * portOpsPerScenario
	return errors.Join(atLeast(least, "reads", activity.Reads), atLeast(least, "writes", activity.Writes))
}

func atLeast(want int, what string, got int) error {
	if got < want {
		return fmt.Errorf("%d %s, want at least %d", got, what, want)
	}
	return nil
}

func reshaped(r Report) error {
	return errors.Join(atLeast(1, "splits", r.Splits), atLeast(1, "merges", r.Merges), atLeast(1, "moves", r.Moves))
}

func struck(r Report, kinds ...fault.Kind) (err error) {
	for _, k := range kinds {
		err = errors.Join(err, atLeast(1, "faults of the kind "+string(k), r.Faults[k]))
	}
	return err
}

// checkCoverage takes the reports of the scenarios that had each feature.
func checkCoverage(t *testing.T, reports map[string][]Report) {
	for _, row := range coverage {
		runs := len(reports[row.feature])
		if runs < row.from {
			continue
		}
		total := newTotal()
		for _, r := range reports[row.feature] {
			total.add(r)
		}
		if err := row.enough(total, runs); err != nil {
			t.Errorf("%d scenarios with %s prove too little: %v", runs, row.feature, err)
		}
	}
}

func TestTheCoverageNamesFeatures(t *testing.T) {
	for _, row := range coverage {
		if _, err := featuresNamed(row.feature); err != nil {
			t.Error(err)
		}
	}
}

func TestEachDealHasEveryFeature(t *testing.T) {
	for deal := range uint64(20) {
		dealt := make(map[string]bool)
		for hand := range uint64(hands) {
			for _, f := range dealFeatures(1 + deal*hands + hand) {
				dealt[f.name] = true
			}
		}
		if len(dealt) != len(features) {
			t.Errorf("deal %d has only %v", deal, dealt)
		}
	}
}

// A new feature changes the deal. The kind then needs other cheap seeds.
func TestTheGateIsDealtTheMainFeatures(t *testing.T) {
	kind, err := simkinds.Named("random")
	if err != nil {
		t.Fatal(err)
	}
	var dealt []string
	for i := range uint64(kind.Gate) {
		for _, f := range dealFeatures(kind.Cheap + i) {
			dealt = append(dealt, f.name)
		}
	}
	for _, name := range []string{"ports", "queues", "spread-gets"} {
		if !slices.Contains(dealt, name) {
			t.Errorf("the gate's seeds lack %s, and have %v", name, dealt)
		}
	}
}

func TestFeaturesMeetUnlessTheyExcludeEachOther(t *testing.T) {
	met := make(map[[2]string]bool)
	for seed := range uint64(1000) {
		hand := dealFeatures(seed)
		for _, a := range hand {
			for _, b := range hand {
				met[[2]string{a.name, b.name}] = true
			}
		}
	}
	for i, a := range features {
		for _, b := range features[:i] {
			want := !conflicting([]feature{a, b})
			if got := met[[2]string{a.name, b.name}]; got != want {
				t.Errorf("%s and %s meet: %t, want %t", a.name, b.name, got, want)
			}
		}
	}
}
