package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// allFaults are what plans draw from; depose and deafen are arranged.
var allFaults = []fault.Kind{fault.Crash, fault.CrashAll, fault.Stop, fault.Hold, fault.Isolate, fault.OneWay, fault.Messages,
	fault.DiskFails, fault.DiskFull, fault.DiskHangs, fault.Transfer, fault.ClockJump, fault.ClockDown, fault.Lag}

// Plan is everything that a seed decides.
type Plan struct {
	Seed    uint64
	Nodes   int
	Shards  int
	Clients int
	// Sluggish is a node that takes long to notice that nobody follows it, or -1.
	Sluggish int
	Length   time.Duration
	Steps    []fault.Step
	Storage  storagePlan
	Cuts     []shardmap.Slot // at which shards are split, see splitter
	// SplitPause is about the time between two splits if it is not splitPause.
	SplitPause time.Duration
	Loads      []string // workloads of package workload
	Features   []string // that a random plan was dealt
	Ports      bool     // the loads go through the HTTP and Redis ports as well
	Scripts    bool     // the registers go only through scripts
	Owners     int      // clients that keep ephemeral keys alive
	Suspect    int      // the node whose clock is wrong, in a plan with workload.Clocks
	Backups    bool     // the cluster is kept at one moment now and then, see cutter
	Factors    []int    // replication factors that are set in turn, see factorChanger
	Settings   bool     // cluster settings change, see settingChanger
	Movers     int      // further operators who move replicas at the same time, see crowd
	NoMirrors  bool     // saves their time where their keys are of no interest
	NoProbes   bool     // the same for all that reads replicas directly, except the comparer
	Holder     bool     // one client holds leases although there is no cache workload
	SlowCalls  bool     // the RPCs of the loads are delayed, see slowCalls
	// ApplyDelay is the longest that every replica waits before it applies entries, apart from faults.
	ApplyDelay time.Duration
	// LeaderLeases starts the nodes with leader leases, see leasedReads.
	LeaderLeases bool
	// Spread makes all nodes busy, so that clients spread their gets; see spreadReads.
	Spread bool
	// Maintenance cordons and compacts nodes, see maintainer.
	Maintenance bool
	// Upgrade is when the cluster version is raised, or 0 if the cluster begins at the newest one.
	Upgrade time.Duration
	// Retention, unless empty, makes watches depend on the history files; see consumers.
	Retention retention
	// Purges deletes values and purges the history, see secrets.
	Purges bool
	// DeleteJobs deletes ranges while they are written, see deleter.
	DeleteJobs bool
	// Copies checks the snapshots of package mirror, see copies.
	Copies bool
	// Quotas adds a writer that keeps reaching its storage quota, see tenant.
	Quotas bool
	// Namespaces have clients on the etcd port, see etcdLoads.
	Namespaces []string
	// Recreations adds a namespace that is removed and created again, see recreator.
	Recreations bool
	// Liveness, unless nil, is a further phase in which progress is demanded.
	Liveness *livenessPlan
}

// newPlan draws a plan. Two plans of one seed are equal.
func newPlan(seed uint64) Plan { return drawPlan(seed, false) }

func drawPlan(seed uint64, killCoordinators bool) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x5eed))
	p := Plan{
		Seed: seed, Nodes: 3 + 2*rng.IntN(2)*rng.IntN(2), Shards: 1 + rng.IntN(3), Clients: 2 + rng.IntN(2),
		Sluggish: -1, Length: 12 * time.Second, Loads: drawLoads(seed), Backups: seed%4 == 0,
	}
	if seed%crossEvery == 4 { // these have backups
		names := workload.CrossNames()
		p.Loads[0], p.Shards = names[seed/crossEvery%uint64(len(names))], p.Shards+3 // parallel prepares need three
	}
	var depose []fault.Step
	if rng.IntN(2) == 0 {
		// It seldom wins an election, so leading is arranged: a leader that does
		// not notice that others have elected another.
		p.Sluggish = rng.IntN(p.Nodes)
		p.Length += deposeLength
		depose = []fault.Step{{
			At: between(rng, 200*time.Millisecond, 6*time.Second), Nodes: []int{p.Sluggish},
			Kind: []fault.Kind{fault.Depose, fault.Deafen}[rng.IntN(2)], For: between(rng, 3*time.Second, deposeLength),
		}}
	}
	calm := rng.IntN(4) > 0
	// Two or three sequences of trouble, each one fault after another, so that
	// faults of different sequences overlap.
	for range 2 + rng.IntN(2) {
		p.Steps = append(p.Steps, fault.Sequence(rng, firstFault, pauses, p.Length-2*time.Second, func() fault.Step { return drawStep(rng, p.Nodes) })...)
	}
	p.Storage, p.Cuts = newStoragePlan(seed, &p), drawCuts(seed)
	p.Steps = append(p.Steps, p.Storage.Steps...)
	if killCoordinators && len(p.Storage.Steps) == 0 { // a node has one trap at a time
		p.Steps = append(p.Steps, coordinatorTraps(seed, &p)...)
	}
	if calm {
		for _, d := range depose {
			p.Steps = slices.DeleteFunc(p.Steps, func(o fault.Step) bool { return spoils(o, d) })
		}
	}
	p.Steps = append(p.Steps, depose...)
	if slices.ContainsFunc(p.Steps, starves) {
		p.Length += breath // what such faults refuse or interrupt must not leave a run too quiet
	}
	fault.Sort(p.Steps)
	return p
}

// How faults of one sequence follow each other.
var (
	firstFault = fault.Span{Least: 200 * time.Millisecond, Most: 2 * time.Second}
	pauses     = fault.Span{Least: 300 * time.Millisecond, Most: 2 * time.Second}
)

const (
	// breath is the time without new faults at the end of plans with much that keeps
	// clients from writing.
	breath = 3 * time.Second
	// deposeLength is what a depose takes at most, and what its plans are longer by.
	deposeLength = 5 * time.Second
	// settleTime is how long before a depose other faults must have ended.
	settleTime = 1500 * time.Millisecond
)

// spoils reports whether a step may keep a depose from its purpose: its node must be
// able to lead at first, and the others to elect a later leader.
func spoils(o, depose fault.Step) bool {
	harmless := o.Kind == fault.ClockJump || o.Kind == fault.Lag
	return !harmless && o.At < depose.End() && o.End()+settleTime > depose.At
}

// starves reports whether the step keeps clients from writing, or is one of a sequence
// that ends nodes all the time.
func starves(s fault.Step) bool { return s.Kind == fault.DiskFull || s.Kind == fault.Failpoint }

func drawStep(rng *rand.Rand, nodes int) fault.Step {
	return drawStepOf(rng, allFaults[rng.IntN(len(allFaults))], nodes)
}

func drawStepOf(rng *rand.Rand, k fault.Kind, nodes int) fault.Step {
	s := fault.Step{Kind: k, For: between(rng, 200*time.Millisecond, 4*time.Second)}
	first := rng.IntN(nodes)
	s.Nodes = []int{first}
	switch s.Kind {
	case fault.Crash:
		if rng.IntN(3) == 0 { // a majority
			s.Nodes = rng.Perm(nodes)[:nodes/2+1]
		}
		s.Amount = []int{0, 50, 100}[rng.IntN(3)]
	case fault.CrashAll:
		s.Nodes = rng.Perm(nodes)
		s.Amount = []int{0, 50, 100}[rng.IntN(3)]
		s.For = between(rng, 50*time.Millisecond, time.Second)
	case fault.OneWay:
		s.Nodes = []int{first, (first + 1 + rng.IntN(nodes-1)) % nodes}
	case fault.Messages:
		s.Amount = 5 + rng.IntN(40)
	case fault.Transfer:
		s.For = 0
	case fault.DiskHangs:
		s.Amount = rng.IntN(2)
		s.For *= 2 // some for longer than diskExit
	case fault.ClockJump:
		s.Amount = []int{-3600, -5, 5, 3600}[rng.IntN(4)]
	case fault.ClockDown:
		s.Amount = []int{1, 30, 3600}[rng.IntN(3)]
	case fault.DiskFails:
		s.Amount = rng.IntN(diskBreaks)
	case fault.DiskFull:
		drawFull(rng, &s, nodes)
	case fault.Lag:
		s.Amount = 100 + rng.IntN(600)
	}
	return s
}

func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}

func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %d nodes, %d shards, %d clients, sluggish %d, tiny logs %t, slow snapshots %t, loads %v, cuts %v, %s\n",
		p.Seed, p.Nodes, p.Shards, p.Clients, p.Sluggish, p.Storage.TinyLogs, p.Storage.SlowSnapshots, p.Loads, p.Cuts, p.Length)
	if len(p.Features) > 0 {
		fmt.Fprintf(&b, "features %v\n", p.Features)
	}
	if p.Upgrade > 0 {
		fmt.Fprintf(&b, "cluster version %d until %s\n", shardmap.OldestLevel, p.Upgrade)
	}
	if p.Retention != "" {
		fmt.Fprintf(&b, "small change buffers, and the history files retain %s\n", p.Retention)
	}
	b.WriteString(fault.Describe(p.Steps))
	if p.Liveness != nil {
		fmt.Fprintln(&b, p.Liveness)
	}
	return b.String()
}
