package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// Options say what a run is to be like. Nodes, Duration and Dir are required.
type Options struct {
	Nodes    int // 3 to 9
	Shards   int // default 8
	Secure   bool
	Duration time.Duration
	Seed     uint64
	// Dir is where the cluster, the history and the report go. It must not hold a
	// cluster.
	Dir string
	// Binary is the kvnode to run; empty: as for cluster/local.
	Binary string
	// Faults are the kinds to draw from; default fault.ProcessKinds. Empty but not nil
	// is none.
	Faults []fault.Kind
	// AtOnce is how many faults there may be at once, 1 to 3; default 3.
	AtOnce int
	// Workloads are names of package workload; default all.
	Workloads []string
	// Workers is how many workers each workload has; default DefaultWorkers.
	Workers int
	// Via names the ports that the workloads registers and counters go through, with Workers for
	// each; default gRPC. With another port, these two are the default of Workloads.
	Via []string
	// Leases adds clients that hold cache leases, and the cache workload. It changes the defaults of
	// Faults and Workloads to LeaseFaultNames and LeaseWorkloadNames.
	Leases bool
	// LeaderLeases starts the nodes with leader leases.
	LeaderLeases bool
	// MinHits is how many reads must be served under a lease for a run with Leases to be complete;
	// default 100 for each second of Duration.
	MinHits int
	// FirstPort is as for cluster/local, but for its default.
	FirstPort int
	// Verify compares the replicas of all shards, through nodes at these endpoints, with the
	// certificates of a user if they want them. It may be nil. ErrDiffer is a violation; any other error says that they could not
	// be compared.
	Verify func(ctx context.Context, endpoints []string, certs string) error
	// Progress is told once a second how the run goes on. It may be nil.
	Progress func(Progress)
	// Note hears what a person should know. It may be nil.
	Note func(string)
}

// ErrDiffer is what Options.Verify returns when replicas differ.
var ErrDiffer = errors.New("replicas differ")

// Bounds of Options.
const (
	MinNodes, MaxNodes = 3, 9
	DefaultWorkers     = 8
	MaxAtOnce          = 3
	MinDuration        = 5 * time.Second
	MaxDuration        = 24 * time.Hour
	maxWorkers         = 64
	maxShards          = 64
)

// Validate checks the options and fills in what was left out.
func (o *Options) Validate() error {
	o.Shards = cmp.Or(o.Shards, 8)
	o.AtOnce = cmp.Or(o.AtOnce, MaxAtOnce)
	o.Workers = cmp.Or(o.Workers, DefaultWorkers)
	if o.Faults == nil {
		o.Faults = o.defaultFaults()
	}
	if o.Workloads == nil {
		o.Workloads = o.defaultWorkloads()
	}
	if o.Leases {
		o.MinHits = cmp.Or(o.MinHits, o.defaultMinHits())
		if !slices.Contains(o.Workloads, workload.Cache) {
			o.Workloads = append([]string{workload.Cache}, o.Workloads...)
		}
	}
	if o.Note == nil {
		o.Note = func(string) {}
	}
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	var wrong []error
	refuse := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	between := func(flag string, n, least, most int) {
		refuse(n < least || n > most, "--%s: %d must be between %d and %d", flag, n, least, most)
	}
	between("nodes", o.Nodes, MinNodes, MaxNodes)
	between("shards", o.Shards, 1, maxShards)
	between("at-once", o.AtOnce, 1, MaxAtOnce)
	between("workers", o.Workers, 1, maxWorkers)
	refuse(o.Duration < MinDuration || o.Duration > MaxDuration, "--duration: %s must be between 5s and 24h", o.Duration)
	refuse(o.Dir == "", "no directory given")
	refuse(len(o.Workloads) == 0, "no workload given: at least one is required")
	refuse(o.MinHits < 0, "--min-hits: %d must not be negative", o.MinHits)
	refuse(o.MinHits > 0 && !o.Leases, "--min-hits requires --leases")
	for _, k := range o.Faults {
		refuse(k.OfClient() && !o.Leases, "--faults: %q requires --leases", k)
	}
	for _, name := range o.Workloads {
		if name == workload.Cache || name == workload.ReadThrough {
			refuse(!o.Leases, "--workloads: %q requires --leases", name)
		} else if known := append(workload.Names(), workload.Queues, workload.Cache, workload.ReadThrough); !slices.Contains(known, name) {
			wrong = append(wrong, fmt.Errorf("--workloads: unknown workload %q; choose from: %s", name, strings.Join(known, ", ")))
		}
	}
	return errors.Join(append(wrong, o.viaProblems()...)...)
}

func (o *Options) defaultFaults() []fault.Kind {
	if o.Leases {
		return leaseFaults()
	}
	return fault.ProcessKinds()
}

func (o *Options) defaultWorkloads() []string {
	switch {
	case o.Leases && o.throughPorts():
		return append(LeaseWorkloadNames(), workload.PortNames()...)
	case o.Leases:
		return LeaseWorkloadNames()
	case o.throughPorts():
		return workload.PortNames()
	}
	return workload.Names()
}

func (o *Options) defaultMinHits() int { return hitsPerSecond * int(o.Duration/time.Second) }

// FaultNames are the kinds of fault that a run without leases has by default.
func FaultNames() []string { return kindNames(fault.ProcessKinds()) }

func kindNames(kinds []fault.Kind) []string { return strings.Split(fault.Join(kinds), ", ") }

// WorkloadNames are the workloads that a run without leases has by default.
func WorkloadNames() []string { return workload.Names() }

// ParseFaults reads names of faults, separated by commas; "none" is none, and nothing
// is all.
func ParseFaults(list string) ([]fault.Kind, error) {
	switch list {
	case "":
		return nil, nil
	case "none":
		return []fault.Kind{}, nil
	}
	return fault.ParseKinds(list)
}

// Progress is how a run goes on.
type Progress struct {
	Elapsed, Of time.Duration
	Phase       string
	Done        int // operations answered
	PerSecond   int // in the last second
	Faults      int // that struck so far
	Active      []fault.Kind
	Down        []uint64 // shards that do not answer now
}

// Phases of a run.
const (
	PhaseFaults     = "faults"
	PhaseSettling   = "settling"
	PhaseLastFaults = "aftermath"
	PhaseJudging    = "checking"
)

// firstPort is by default far from the ports of the user's own local cluster. One of those is free
// while its node is down, and whoever takes it is found by that cluster's new nodes.
func (o Options) firstPort() int { return cmp.Or(o.FirstPort, 17401) }
