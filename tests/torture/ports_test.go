package torture

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/history"
)

// A short run through all ports is clean. Its faults are those that make nodes retry and redirect.
func TestRealProcessesAreLinearizableThroughAllPorts(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	rep, err := Run(t.Context(), Options{
		Nodes: 3, Shards: 3, Duration: *length, Seed: *seed, Via: PortNames(), Workers: 4, AtOnce: 2,
		Faults: []fault.Kind{fault.Kill, fault.Pause, fault.Reset, fault.Transfer, fault.Split},
		Dir:    t.TempDir(), Binary: harness.Program(t, "kvnode"), FirstPort: firstPort,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v; faults %v", rep.Ports, fault.Kinds(rep.Faults))
	for i := range rep.Violations {
		t.Error(rep.Violations[i].String())
	}
	if rep.Verdict != Clean || len(rep.Ports) != len(PortNames()) {
		t.Errorf("the run is %s: %q %q", rep.Verdict, rep.Wrong, rep.Trouble)
	}
	if !strings.Contains(rep.Repeat, "--via grpc,http,redis,redis-cluster") {
		t.Errorf("it is repeated by %s", rep.Repeat)
	}
}

func TestViaOptions(t *testing.T) {
	validate := func(via string, workloads ...string) (Options, error) {
		o := Options{Nodes: 3, Duration: time.Minute, Dir: "run", Via: strings.Split(via, ","), Workloads: workloads}
		err := o.Validate()
		return o, err
	}
	if o, err := validate("grpc"); err != nil || !slices.Equal(o.Workloads, WorkloadNames()) || o.usesVia("registers") {
		t.Errorf("gRPC alone: %v, %v", o.Workloads, err)
	}
	if o, err := validate("redis"); err != nil || !slices.Equal(o.Workloads, []string{"registers", "counters"}) {
		t.Errorf("the default workloads: %v, %v", o.Workloads, err)
	}
	for via, want := range map[string]string{"ftp": "unknown port", "http,http": "listed twice", "http": "requires one of"} {
		if _, err := validate(via, "bank"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--via %s: got %v, want %q", via, err, want)
		}
	}
}

func TestAQuietPortMakesARunIncomplete(t *testing.T) {
	r := &run{Options: Options{Duration: time.Second, Via: []string{"grpc", "http", "redis"}}}
	var ops []history.Op
	for range portOpsPerSecond {
		for _, port := range r.Via {
			read := history.Op{Kind: history.Get, Port: port, Outcome: history.Done}
			write := history.Op{Kind: history.Put, Port: port, Outcome: history.Done}
			if port == "http" {
				write.Return = 2 * time.Second // after the faults
			}
			ops = append(ops, read, write)
		}
	}
	rep := &Report{histories: map[string][]history.Op{"registers": ops}}
	r.countPorts(rep)
	if len(rep.Trouble) != 2 || !strings.Contains(rep.Trouble[0], "http completed only 2 reads and 0 writes") ||
		!strings.Contains(rep.Trouble[1], "redis acknowledged no script write") {
		t.Errorf("trouble: %q", rep.Trouble)
	}
}
