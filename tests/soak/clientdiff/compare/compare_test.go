package compare

import (
	"errors"
	"flag"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/soak/clientdiff/plan"
	"github.com/ringfort/ringfort/tests/soak/clientdiff/program"
)

var (
	draws     = flag.Int("compare.n", 0, "number of draws; 0 skips the test")
	firstSeed = flag.Uint64("compare.seed", 1, "seed of the first draw")
)

// build is the program, compiled against one client.
type build struct {
	name string
	run  func(*plan.Plan, plan.World) plan.Outcome
}

var (
	candidate = build{"candidate", program.Run}
	// released is set by a file that package clientdiff generates.
	released build
)

func TestDraws(t *testing.T) {
	if *draws == 0 {
		t.Skip("run make client-diff")
	}
	if released.run == nil {
		t.Fatal("this tree has no released client; run make client-diff")
	}
	var finished, compared, excused atomic.Int64
	t.Cleanup(func() {
		t.Logf("of %d draws, the candidate has finished %d, and %d were compared with a finished run of the released client",
			*draws, finished.Load(), compared.Load())
		t.Logf("%d scans of changing keys have failed with their node, where the released client has finished", excused.Load())
	})
	for i := range uint64(*draws) {
		p := plan.Draw(*firstSeed + i)
		t.Run(fmt.Sprint(p.Seed), func(t *testing.T) {
			t.Parallel()
			defer collectClusters()
			now, demanded := compare(t, p)
			if now.Err == nil {
				finished.Add(1)
			}
			if demanded {
				compared.Add(1)
			}
			if demanded && lostItsMoment(p, now.Err) {
				excused.Add(1)
			}
		})
	}
}

// collectClusters frees the clusters of a draw. A stopped cluster can stay reachable through one more
// collection. With GOGC=400, each collection would then allow a larger heap than the one before.
func collectClusters() { runtime.GC() }

// compare gives the candidate one run. It reports whether the released client has finished.
func compare(t *testing.T, p *plan.Plan) (now plan.Outcome, demanded bool) {
	report := []string{describe(p)}
	defer func() { t.Log(strings.Join(report, "\n")) }()
	run := func(b build) plan.Outcome {
		outcome := execute(t, p, b, b.name != candidate.name)
		report = append(report, fmt.Sprintf("%s after %v: %s", b.name, outcome.Took.Round(time.Millisecond), summary(outcome)))
		return outcome
	}
	now = run(candidate)
	if now.Wrong != nil {
		t.Errorf("DIFFERENCE in seed %d: the candidate's result is wrong: %v", p.Seed, now.Wrong)
	}
	earlier := run(released)
	if difference := differ(p, earlier, now); difference != "" {
		t.Errorf("DIFFERENCE in seed %d: %s has finished, but %s", p.Seed, released.name, difference)
	}
	return now, succeeded(earlier)
}

func succeeded(o plan.Outcome) bool { return o.Err == nil && o.Wrong == nil }

// lostItsMoment reports whether an error is the only new failure that is allowed. A scan has lost the
// node that kept its moment, the keys have changed since, and the error names the option that would have
// resumed the scan. No client can tell a crash from a stall that outlasts its timeout.
func lostItsMoment(p *plan.Plan, err error) bool {
	scans := p.Call == plan.Scan || p.Call == plan.List
	changing := p.Writes == plan.Ahead || p.Writes == plan.BothEnds
	lost := p.Fault == plan.Kill || p.Fault == plan.Hang || p.Stall > client.DefaultTimeout
	return scans && changing && lost && errors.Is(err, client.ErrChanged) && strings.Contains(err.Error(), "Piecewise")
}

// differ demands nothing if the earlier client has failed or was wrong.
func differ(p *plan.Plan, earlier, now plan.Outcome) string {
	switch {
	case !succeeded(earlier), lostItsMoment(p, now.Err):
		return ""
	case now.Err != nil:
		return fmt.Sprint("the candidate has failed: ", now.Err)
	case now.Result != earlier.Result:
		return "the candidate has another result"
	}
	return ""
}

func summary(o plan.Outcome) string {
	switch {
	case o.Err != nil:
		return fmt.Sprint("failed: ", o.Err)
	case o.Wrong != nil:
		return fmt.Sprint("wrong: ", o.Wrong)
	}
	return "finished with " + o.Result
}

// describe lists the fields of a plan that are set.
func describe(p *plan.Plan) string {
	var fields []string
	for field, value := range reflect.ValueOf(*p).Fields() {
		if !value.IsZero() {
			fields = append(fields, fmt.Sprintf("%s=%v", field.Name, value))
		}
	}
	return strings.Join(fields, " ")
}

func TestOnlyWhatAnEarlierClientFinishedIsDemanded(t *testing.T) {
	good := plan.Outcome{Result: "a"}
	failed := plan.Outcome{Result: "a", Err: errors.New("timeout")}
	for _, c := range []struct {
		earlier, now plan.Outcome
		differs      bool
	}{
		{good, good, false},
		{good, failed, true},
		{good, plan.Outcome{Result: "b"}, true},
		{failed, failed, false},
		{failed, plan.Outcome{Result: "b"}, false},
		{plan.Outcome{Result: "b", Wrong: errors.New("stale")}, good, false},
	} {
		if got := differ(new(plan.Plan), c.earlier, c.now); (got != "") != c.differs {
			t.Errorf("%+v and then %+v: %q", c.earlier, c.now, got)
		}
	}
}

func TestOnlyAScanOfChangingKeysMayFailWithItsNode(t *testing.T) {
	hinted := fmt.Errorf("%w; pass Piecewise", client.ErrChanged)
	for _, c := range []struct {
		plan    plan.Plan
		err     error
		allowed bool
	}{
		{plan.Plan{Call: plan.Scan, Writes: plan.Ahead, Fault: plan.Kill}, hinted, true},
		{plan.Plan{Call: plan.Scan, Writes: plan.Ahead, Fault: plan.Kill}, client.ErrChanged, false},
		{plan.Plan{Call: plan.Scan, Writes: plan.Ahead, Fault: plan.Stall, Stall: 5 * time.Second}, hinted, false},
		{plan.Plan{Call: plan.Scan, Writes: plan.Elsewhere, Fault: plan.Kill}, hinted, false},
		{plan.Plan{Call: plan.View, Writes: plan.Ahead, Fault: plan.Kill}, hinted, false},
	} {
		if got := lostItsMoment(&c.plan, c.err); got != c.allowed {
			t.Errorf("%s with %q: allowed is %t", describe(&c.plan), c.err, got)
		}
	}
}
