package torture

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

// Verdicts of a run.
const (
	Clean      = "clean"
	Violated   = "violated"
	Incomplete = "incomplete"
)

// Report is what a run was and what was found.
type Report struct {
	Verdict string `json:"verdict"`
	// Violations were found by checkers; Wrong was seen by probes and comparisons;
	// Trouble kept the run from being complete.
	Violations []checker.Violation `json:"violations,omitempty"`
	Wrong      []string            `json:"wrong,omitempty"`
	Trouble    []string            `json:"trouble,omitempty"`

	Version  string        `json:"version"`
	Seed     uint64        `json:"seed"`
	Repeat   string        `json:"repeat"` // the command that repeats it
	Began    time.Time     `json:"began"`
	Duration time.Duration `json:"duration"`
	Nodes    int           `json:"nodes"`
	Shards   int           `json:"shards"`
	AtOnce   int           `json:"faults_at_once"`
	CPUs     int           `json:"cpus"`

	Done      int     `json:"operations_answered"`
	Failed    int     `json:"operations_not_applied"`
	Unknown   int     `json:"operations_unknown"`
	PerSecond float64 `json:"operations_answered_per_second"`
	// Checked is how many operations, and messages of watches, at least one checker had a
	// say about.
	Checked          int            `json:"judged"`
	CheckedPerSecond float64        `json:"judged_per_second"`
	Checkers         int            `json:"judges"`
	Workloads        []WorkloadLine `json:"workloads"`
	// Leases is nil unless the run had Options.Leases.
	Leases *workload.CacheActivity `json:"leases,omitempty"`
	// ReadThrough is what the workload of that name has counted, if it ran.
	ReadThrough map[string]int `json:"read_through,omitempty"`
	// Ports is empty unless Options.Via names another port than gRPC.
	Ports []workload.PortActivity `json:"ports,omitempty"`
	// Transactions is how many were acknowledged that wrote and had keys in several of the initial shards.
	Transactions int `json:"cross_shard_transactions,omitempty"`

	Faults   map[fault.Kind]fault.Count `json:"faults"`
	Timeline []Injected                 `json:"timeline"`
	Restarts int                        `json:"processes_started_again"`
	Lost     int64                      `json:"connections_reset_with_an_answer"`
	Compared map[string]int             `json:"comparisons_of_replicas"`
	InTheEnd string                     `json:"comparison_in_the_end,omitempty"`
	Asked    int64                      `json:"cluster_states_asked"`
	Answered int64                      `json:"cluster_states_answered"`

	Outages  []Outage `json:"outages,omitempty"`
	Worst    []Outage `json:"longest_outage_per_shard"`
	Recovery Recovery `json:"recovery_after_faults"`
	Seconds  []Second `json:"seconds"`

	histories map[string][]history.Op
}

// WorkloadLine is one workload of the report.
type WorkloadLine struct {
	Name    string         `json:"name"`
	Ops     int            `json:"operations"`
	Writes  int            `json:"writes_acknowledged"` // while faults struck
	Checked map[string]int `json:"judged"`              // by each checker
}

// Recovery is how long after the ends of faults some shard did not answer yet.
type Recovery struct {
	P50 time.Duration `json:"p50"`
	P90 time.Duration `json:"p90"`
	Max time.Duration `json:"max"`
}

func (r *run) report() *Report {
	rep := &Report{
		Version: version.String(), Seed: r.Seed, Began: r.start.UTC(), Duration: r.Duration, Nodes: r.Nodes, Shards: len(r.view.shards),
		AtOnce: r.AtOnce, CPUs: runtime.NumCPU(), Wrong: r.wrong, Faults: r.tally.Counts(), Restarts: r.nodes.started,
		Lost: r.lines.Broken(), Asked: r.admin.asked.Load(), Answered: r.admin.answered.Load(), Compared: make(map[string]int), Outages: r.outages.list(), histories: make(map[string][]history.Op),
	}
	rep.Repeat = r.command()
	rep.Done, rep.Failed, rep.Unknown = r.timeline.total()
	rep.PerSecond = float64(rep.Done) / r.Duration.Seconds()
	rep.Seconds = r.timeline.finish()
	rep.Worst = worst(rep.Outages)
	for _, outcome := range r.verify {
		rep.Compared[outcome]++
	}
	if n := len(r.verify); n > 0 {
		rep.InTheEnd = r.verify[n-1]
	}
	r.explain(rep)
	for _, err := range r.trouble {
		rep.Trouble = append(rep.Trouble, err.Error())
	}
	r.check(rep)
	r.countHits(rep)
	r.countOrigin(rep)
	r.countPorts(rep)
	r.countTransactions(rep)
	rep.Trouble = append(rep.Trouble, rep.quiet(len(r.Faults) > 0)...)
	switch {
	case len(rep.Violations) > 0 || len(rep.Wrong) > 0:
		rep.Verdict = Violated
	case len(rep.Trouble) > 0:
		rep.Verdict = Incomplete
	default:
		rep.Verdict = Clean
	}
	return rep
}

// explain says of each fault what was seen while it was there, and how long it took
// the shards to answer after its end.
func (r *run) explain(rep *Report) {
	var recoveries []time.Duration
	for i := range r.injected {
		s := &r.injected[i]
		s.Seen = r.sampler.between(s.Began, s.Ended+time.Second)
		for _, o := range rep.Outages {
			if end := o.From + o.For; o.From < s.Ended && end > s.Ended {
				s.Recovery = max(s.Recovery, end-s.Ended)
			}
		}
		if s.Missed {
			continue
		}
		recoveries = append(recoveries, s.Recovery)
		for what, n := range s.Seen {
			r.tally.Effect(s.Kind, what, n)
		}
	}
	slices.SortFunc(r.injected, func(a, b Injected) int { return cmp.Compare(a.Began, b.Began) })
	rep.Timeline, rep.Faults = r.injected, r.tally.Counts()
	if n := len(recoveries); n > 0 {
		slices.Sort(recoveries)
		rep.Recovery = Recovery{P50: recoveries[n/2], P90: recoveries[n*9/10], Max: recoveries[n-1]}
	}
}

// check lets every checker of every workload say its word, two at a time: histories are
// large.
func (r *run) check(rep *Report) {
	for _, l := range r.loads {
		ops := l.history.Ops()
		rep.histories[l.name] = ops
		rep.Workloads = append(rep.Workloads, WorkloadLine{Name: l.name, Ops: len(ops), Writes: writes(ops, r.Duration), Checked: make(map[string]int)})
	}
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(2)
	for i, line := range rep.Workloads {
		for _, c := range workload.CheckersOf(r.loads[i].workload, line.Name, r.checked) {
			all.Go(func() error {
				v := c.Check(rep.histories[line.Name])
				mu.Lock()
				defer mu.Unlock()
				line.Checked[c.Name] = v.Checked
				rep.Violations = append(rep.Violations, v.Violations...)
				if v.Checked == 0 {
					rep.Trouble = append(rep.Trouble, fmt.Sprintf("%s: %s had nothing to check", line.Name, c.Name))
				}
				return nil
			})
		}
	}
	_ = all.Wait() // what checkers find is no error
	for _, line := range rep.Workloads {
		most := 0
		for name, n := range line.Checked {
			if name != workload.ErrorsChecker {
				most = max(most, n)
			}
		}
		rep.Checked += most
		rep.Checkers += len(line.Checked)
	}
	rep.CheckedPerSecond = float64(rep.Checked) / r.Duration.Seconds()
}

// writes counts those that were acknowledged until a time.
func writes(ops []history.Op, until time.Duration) (n int) {
	for i := range ops {
		if op := &ops[i]; op.Outcome == history.Done && op.Return <= until && (op.Writes() || op.Kind == history.Acquire) {
			n++
		}
	}
	return n
}

// writesEvery is how often each workload must have had a write acknowledged, on average:
// far less than on any machine that can run a cluster.
const writesEvery = 5 * time.Second

// quiet says what was missing while faults were to strike. What workloads do after them
// keeps checkers busy, and proves nothing of the faults.
func (rep *Report) quiet(faults bool) (missing []string) {
	if faults && !slices.ContainsFunc(rep.Timeline, func(s Injected) bool { return !s.Missed }) {
		missing = append(missing, fmt.Sprintf("no fault was injected in %s (%d attempted)", rep.Duration, len(rep.Timeline)))
	}
	for _, line := range rep.Workloads {
		if least := int(rep.Duration / writesEvery); line.Writes < least {
			missing = append(missing, fmt.Sprintf("%s: only %d writes were acknowledged during fault injection; a valid run needs at least %d", line.Name, line.Writes, least))
		}
	}
	return missing
}

// Injected says how many faults struck, of how many kinds, and how many more could not.
func (rep *Report) Injected() (struck, missed, kinds int) {
	for _, c := range rep.Faults {
		struck, missed = struck+c.Injected, missed+c.Missed
	}
	return struck, missed, len(fault.Kinds(rep.Faults))
}

// command repeats the run.
func (r *run) command() string {
	s := fmt.Sprintf("kvctl torture --nodes %d --shards %d --duration %s --seed %d", r.Nodes, r.Shards, r.Duration, r.Seed)
	if r.LeaderLeases {
		s += " --leader-leases"
	}
	if r.Leases {
		s += " --leases"
		if r.MinHits != r.defaultMinHits() {
			s += fmt.Sprintf(" --min-hits %d", r.MinHits)
		}
	}
	if !slices.Equal(r.Faults, r.defaultFaults()) {
		s += fmt.Sprintf(" --faults '%s'", strings.ReplaceAll(cmp.Or(fault.Join(r.Faults), "none"), ", ", ","))
	}
	if !slices.Equal(r.Workloads, r.defaultWorkloads()) {
		s += " --workloads " + strings.Join(r.Workloads, ",")
	}
	if r.throughPorts() {
		s += " --via " + strings.Join(r.Via, ",")
	}
	if r.Workers != DefaultWorkers {
		s += fmt.Sprintf(" --workers %d", r.Workers)
	}
	if r.Secure {
		s += " --secure"
	}
	if r.AtOnce != MaxAtOnce {
		s += fmt.Sprintf(" --at-once %d", r.AtOnce)
	}
	return s
}

// Save writes the report as JSON, and the histories of a run that is not clean beside
// it, each as one JSON object a line.
func (rep *Report) Save(dir string) error {
	data, err := json.MarshalIndent(rep, "", " ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "report.json"), append(data, '\n'), 0o644); err != nil {
		return err
	}
	if rep.Verdict == Clean {
		return nil
	}
	for name, ops := range rep.histories {
		if err := history.WriteFile(filepath.Join(dir, "history-"+name+".ndjson"), ops); err != nil {
			return err
		}
	}
	return nil
}
