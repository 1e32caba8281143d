package torture

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/workload"
)

// A short run with leases has hits and no violation, and is incomplete only because it cannot have as
// many hits as it is asked for.
func TestRealProcessesServeNoStaleHits(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	rep, err := Run(t.Context(), Options{
		Nodes: 4, Shards: 2, Duration: *length, Seed: *seed, Leases: true, MinHits: 1 << 30, Workloads: []string{workload.Cache},
		Dir: t.TempDir(), Binary: harness.Program(t, "kvnode"), FirstPort: firstPort,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v; faults %v", rep.Leases, fault.Kinds(rep.Faults))
	for i := range rep.Violations {
		t.Error(rep.Violations[i].String())
	}
	if rep.Verdict != Incomplete || len(rep.Trouble) != 1 || !strings.Contains(rep.Trouble[0], "served under a lease; a valid run needs") {
		t.Errorf("the run is %s: %q %q", rep.Verdict, rep.Wrong, rep.Trouble)
	}
	if err := rep.Leases.Enough(1000); err != nil {
		t.Error(err)
	}
	if !strings.Contains(rep.Repeat, "--leases --min-hits 1073741824 --workloads cache") {
		t.Errorf("it is repeated by %s", rep.Repeat)
	}
}

func TestReadThroughRequiresLeases(t *testing.T) {
	o := Options{Nodes: 3, Duration: time.Minute, Dir: "run", Workloads: []string{workload.ReadThrough}}
	if err := o.Validate(); err == nil || !strings.HasSuffix(err.Error(), "requires --leases") {
		t.Errorf("without --leases: %v", err)
	}
	o.Leases = true
	if err := o.Validate(); err != nil {
		t.Errorf("with --leases: %v", err)
	}
}

func TestWhatRequiresLeases(t *testing.T) {
	for flag, o := range map[string]Options{
		"--min-hits":  {MinHits: 1},
		"--faults":    {Faults: []fault.Kind{fault.ClientPause}},
		"--workloads": {Workloads: []string{workload.Cache}},
	} {
		o.Nodes, o.Duration, o.Dir = 3, time.Minute, "run"
		with := o
		with.Leases = true
		if err := o.Validate(); err == nil || !strings.HasPrefix(err.Error(), flag) || !strings.HasSuffix(err.Error(), "requires --leases") {
			t.Errorf("%s without --leases: %v", flag, err)
		}
		if err := with.Validate(); err != nil || with.MinHits == 0 || !slices.Contains(with.Workloads, workload.Cache) {
			t.Errorf("%s with --leases: %+v, %v", flag, with, err)
		}
	}
}

// Beyond the assumption, a stale hit would not be a bug.
func TestClockRatesStayWithinWhatLeasesAssume(t *testing.T) {
	const hold = 1200 * time.Millisecond // lease.Hold, which this package may not import
	if onNode := wire.LeaseDuration * (1e6 + fault.MaxRatePPM) / (1e6 - fault.MaxRatePPM); onNode >= hold {
		t.Errorf("a fast node's clock advances by %v during a slow client's lease", onNode)
	}
	in := &injector{}
	fast := in.wants(nil, &fault.Step{Kind: fault.ClockRate, Nodes: []int{0}, Amount: fault.MaxRatePPM})[0]
	if got := merge(map[int]want{1: fast, 2: fast, 3: {}}, nil).Clock.RatePPM; got != fault.MaxRatePPM {
		t.Errorf("two overlapping faults make a clock %d ppm too fast", got)
	}
}
