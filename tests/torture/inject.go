package torture

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/fault/host"
	"github.com/ringfort/ringfort/tests/lines"
)

// injector makes steps strike.
type injector struct {
	nodes *processes
	lines *lines.Lines
	hosts []*host.Host // of the holders of leases
	tally *fault.Tally
	// transfer hands leaderships around and returns how many moved.
	transfer func(ctx context.Context) int
	// move takes a replica to another node, split divides a shard, merge joins two; false when that
	// failed.
	move, split, merge func(ctx context.Context, rng *rand.Rand) bool
	// leader finds a node that leads some shard; false when nobody says so.
	leader func(ctx context.Context, rng *rand.Rand) (int, bool)
}

// undo ends a fault and says whether it really struck.
type undo func(ctx context.Context) (struck bool, err error)

// over is the end of a fault that does not last.
func over(struck bool) undo {
	return func(context.Context) (bool, error) { return struck, nil }
}

// inject makes one step strike. What it returns ends the fault and counts it: as
// struck, or as missed when it could not strike, because its node was down say.
func (in *injector) inject(ctx context.Context, rng *rand.Rand, step *fault.Step) (undo, error) {
	end, err := in.begin(ctx, rng, step)
	if err != nil {
		return over(false), err
	}
	return func(ctx context.Context) (bool, error) {
		struck, err := end(ctx)
		if struck {
			in.tally.Injected(step.Kind)
		} else {
			in.tally.Missed(step.Kind)
		}
		return struck, err
	}, nil
}

// leaderFaults are those that are worst for a leader: mostly they strike one.
var leaderFaults = []fault.Kind{fault.Kill, fault.Pause, fault.SlowNode, fault.Isolate, fault.DiskHangs, fault.ClockJump, fault.Lag}

func (in *injector) begin(ctx context.Context, rng *rand.Rand, step *fault.Step) (undo, error) {
	if step.Kind.OfClient() {
		end := in.hosts[step.Client].Inject(*step)
		return func(context.Context) (bool, error) { return end(), nil }, nil
	}
	if slices.Contains(leaderFaults, step.Kind) && rng.IntN(4) > 0 {
		if i, ok := in.leader(ctx, rng); ok {
			step.Nodes = []int{i}
		}
	}
	n, i := in.nodes, step.Nodes[0]
	switch step.Kind {
	case fault.Kill, fault.KillMajority, fault.KillAll, fault.Readdress:
		killed, err := n.kill(ctx, step.Nodes...)
		return func(ctx context.Context) (bool, error) {
			return killed > 0, n.revive(ctx, step.Kind == fault.Readdress, step.Nodes...)
		}, err
	case fault.Stop:
		stopped, err := n.stop(ctx, i)
		return func(ctx context.Context) (bool, error) { return stopped, n.revive(ctx, false, i) }, err
	case fault.Rolling:
		struck := false
		for _, i := range step.Nodes {
			did, err := n.restart(ctx, i)
			if err != nil {
				return nil, err
			}
			struck = struck || did
		}
		return over(struck), nil
	case fault.Pause:
		paused, err := n.pause(ctx, i)
		return func(ctx context.Context) (bool, error) { return paused, n.resume(ctx, i) }, err
	case fault.SlowNode:
		return in.slowDown(ctx, i), nil
	case fault.Failpoint:
		return in.crashAt(ctx, step)
	case fault.Reset:
		broken := in.lines.Doom(rng)
		in.tally.Effect(fault.Reset, "client connections", float64(broken))
		for i := range n.states {
			broken += in.reset(ctx, i)
		}
		return over(broken > 0), nil
	case fault.Transfer:
		moved := in.transfer(ctx)
		in.tally.Effect(fault.Transfer, "leaderships moved", float64(moved))
		return over(moved > 0), nil
	case fault.Move:
		return over(in.move(ctx, rng)), nil
	case fault.Split:
		return over(in.split(ctx, rng)), nil
	case fault.Merge:
		return over(in.merge(ctx, rng)), nil
	}
	return in.hurt(ctx, step, in.wants(rng, step)), nil
}

// slowDown stops a node for most of each short period.
func (in *injector) slowDown(ctx context.Context, i int) undo {
	stops := 0
	pause := func() error {
		paused, err := in.nodes.pause(ctx, i)
		if paused {
			stops++
		}
		return err
	}
	end := fault.Stutter(ctx, pause, func() error { return in.nodes.resume(ctx, i) })
	return func(context.Context) (bool, error) {
		err := end()
		in.tally.Effect(fault.SlowNode, "stops", float64(stops))
		return stops > 0, err
	}
}

// signs are the counters of a node by which a fault shows that it struck, as the
// contract of package faults names them.
var signs = map[fault.Kind][]string{
	fault.BlockLog:   {"log_writes_blocked"},
	fault.Isolate:    held,
	fault.Halves:     held,
	fault.Ring:       held,
	fault.Bridge:     held,
	fault.OneWay:     held,
	fault.Messages:   {"messages_dropped", "messages_duplicated", "messages_late"},
	fault.SlowLink:   {"bytes_delayed"},
	fault.DiskFails:  {"syncs_failed", "writes_failed"},
	fault.DiskHangs:  {"syncs_hung"},
	fault.DiskSlow:   {"syncs_slowed"},
	fault.DiskFull:   {"writes_refused"},
	fault.ClockJump:  {"clock_jumps"},
	fault.ClockDrift: {"clock_jumps"},
	fault.ClockRate:  {"clock_rate_changes"},
	fault.Lag:        {"applies_stalled"},
}

var held = []string{"bytes_held_out", "bytes_held_in", "dials_held", "datagrams_dropped"}

// hurt injects a fault into processes. It has struck if one of them says so at its
// end, or has ended of it.
func (in *injector) hurt(ctx context.Context, step *fault.Step, wants map[int]want) undo {
	n := in.nodes
	which := slices.Sorted(maps.Keys(wants))
	before := in.reports(ctx, which)
	heal := n.inject(ctx, wants)
	return func(ctx context.Context) (struck bool, err error) {
		after := in.reports(ctx, which)
		ended := 0
		for _, i := range which {
			if p, err := n.look(i); err == nil && !p.Running() && slices.Contains(step.Nodes, i) {
				ended++
			}
		}
		heal(ctx)
		if step.Kind == fault.ClockDrift {
			after = in.reports(ctx, which) // it shows when the clock is set right again
		}
		did := injectedBetween(before, after)
		for _, what := range signs[step.Kind] {
			in.tally.Effect(step.Kind, strings.ReplaceAll(what, "_", " "), did[what])
			struck = struck || did[what] > 0
		}
		if step.Kind == fault.DiskFails || step.Kind == fault.DiskHangs || step.Kind == fault.DiskFull {
			in.tally.Effect(step.Kind, "processes ended", float64(ended))
			return struck || ended > 0, n.ensure(ctx, false, step.Nodes...)
		}
		return struck, nil
	}
}

// reports asks nodes what their faults have done so far; those that do not answer are
// left out.
func (in *injector) reports(ctx context.Context, which []int) map[int]faults.Struck {
	var mu sync.Mutex
	var all sync.WaitGroup
	found := make(map[int]faults.Struck)
	for _, i := range which {
		all.Go(func() {
			r, err := in.nodes.report(ctx, i)
			if err != nil {
				return // paused, or gone
			}
			mu.Lock()
			defer mu.Unlock()
			found[i] = r.Struck
		})
	}
	all.Wait()
	return found
}

// injectedBetween sums up what faults did on nodes between two reports of each. A node
// that was not asked before, or has been started again, began at nothing.
func injectedBetween(before, after map[int]faults.Struck) map[string]float64 {
	sum := make(map[string]float64)
	for i, a := range after {
		was, is := counts(before[i]), counts(a)
		for what, n := range is {
			if n < was[what] {
				was = nil // another process
				break
			}
		}
		for what, n := range is {
			sum[what] += n - was[what]
		}
	}
	return sum
}

// counts are the report's figures by the names of its contract.
func counts(s faults.Struck) map[string]float64 {
	document, err := json.Marshal(s)
	if err != nil {
		return nil
	}
	named := make(map[string]float64)
	if json.Unmarshal(document, &named) != nil {
		return nil
	}
	return named
}

// wants is what a fault that is injected into processes asks of each node.
func (in *injector) wants(rng *rand.Rand, step *fault.Step) map[int]want {
	i, perm := step.Nodes[0], step.Nodes
	w := make(cuts)
	switch step.Kind {
	case fault.BlockLog:
		return one(i, faults.Set{BlockLog: true})
	case fault.Isolate:
		for o := range in.nodes.states {
			if o != i {
				w.both(i, o)
			}
		}
	case fault.Halves:
		w.between(perm, func(a, b int) bool { return a < len(perm)/2 && b >= len(perm)/2 })
	case fault.Ring:
		w.between(perm, func(a, b int) bool { return b-a > 1 && b-a < len(perm)-1 })
	case fault.Bridge: // perm[0]
		middle := 1 + (len(perm)-1)/2
		w.between(perm, func(a, b int) bool { return a >= 1 && a < middle && b >= middle })
	case fault.OneWay:
		from, to := perm[0], perm[1]
		w.link(from, to, faults.Link{HoldOut: true})
		w.link(to, from, faults.Link{HoldIn: true})
	case fault.Messages:
		share := float64(step.Amount)
		l := faults.Link{DropPercent: share * 0.4, DuplicatePercent: share * 0.3, LatePercent: share * 0.3, LateMS: 20 + rng.Int64N(1000)}
		for _, p := range perm {
			for _, q := range perm {
				if p != q {
					w.link(p, q, l)
				}
			}
		}
	case fault.SlowLink:
		l := faults.Link{DelayMS: int64(step.Amount), RateKiB: 64 + rng.Int64N(512)}
		for o := range in.nodes.states {
			if o != i {
				w.link(i, o, l)
				w.link(o, i, l)
			}
		}
	case fault.DiskFails:
		d := faults.Disk{Scope: faults.ScopeLog, Fail: faults.FailSync}
		if step.Amount&1 != 0 {
			d.Scope = faults.ScopeState
		}
		if step.Amount&2 != 0 {
			d.Fail = faults.FailWrite
		}
		return one(i, faults.Set{Disk: d})
	case fault.DiskHangs:
		return one(i, faults.Set{Disk: faults.Disk{Scope: []string{faults.ScopeLog, faults.ScopeAll}[rng.IntN(2)], HangSync: true}})
	case fault.DiskSlow:
		return one(i, faults.Set{Disk: faults.Disk{SlowSyncMS: int64(step.Amount)}})
	case fault.DiskFull:
		all := make(map[int]want)
		free := []int64{0, 1 << 20, 8 << 20}[rng.IntN(3)]
		for _, i := range perm {
			all[i] = want{set: faults.Set{Disk: faults.Disk{FreeBytes: &free}}}
		}
		return all
	case fault.ClockJump:
		return one(i, faults.Set{Clock: faults.Clock{OffsetMS: int64(step.Amount) * 1000}})
	case fault.ClockDrift:
		return one(i, faults.Set{Clock: faults.Clock{DriftPPM: int64(step.Amount)}})
	case fault.ClockRate:
		all := make(map[int]want)
		for _, i := range perm {
			all[i] = want{set: faults.Set{Clock: faults.Clock{RatePPM: int64(step.Amount)}}}
		}
		return all
	case fault.Lag:
		return one(i, faults.Set{StallApplyMS: int64(step.Amount)})
	}
	return w
}

func one(i int, s faults.Set) map[int]want { return map[int]want{i: {set: s}} }

// cuts are links of nodes.
type cuts map[int]want

func (c cuts) link(from, to int, l faults.Link) {
	w := c[from]
	if w.links == nil {
		w.links = make(map[int]faults.Link)
	}
	w.links[to] = mergeLinks(w.links[to], l)
	c[from] = w
}

// both cuts two nodes off from each other.
func (c cuts) both(a, b int) {
	c.link(a, b, faults.Link{HoldOut: true, HoldIn: true})
	c.link(b, a, faults.Link{HoldOut: true, HoldIn: true})
}

// between cuts off from each other the nodes of a list whose places are apart.
func (c cuts) between(nodes []int, apart func(a, b int) bool) {
	for a, p := range nodes {
		for b, q := range nodes {
			if apart(a, b) {
				c.both(p, q)
			}
		}
	}
}

// crashAt ends a node at a failpoint to which it comes now and then, if it does so
// before the step ends.
func (in *injector) crashAt(ctx context.Context, step *fault.Step) (undo, error) {
	n, i := in.nodes, step.Nodes[0]
	report, err := n.report(ctx, i)
	if err != nil {
		return over(false), nil // paused or down
	}
	site := chooseSite(report.Failpoints, step.Amount)
	if site == "" {
		return over(false), nil
	}
	heal := n.inject(ctx, one(i, faults.Set{CrashAt: site}))
	return func(ctx context.Context) (bool, error) {
		p, err := n.look(i)
		struck := err == nil && !p.Running()
		heal(ctx)
		if struck {
			in.tally.Effect(fault.Failpoint, site, 1)
		}
		return struck, errors.Join(err, n.ensure(ctx, false, i))
	}, nil
}

// chooseSite picks one of the failpoints that a node has come to, or none if there are none. If the
// node has coordinated transactions, every other number picks one of their steps.
func chooseSite(hits map[string]int, number int) string {
	var visited, steps []string
	for site, n := range hits {
		if n == 0 {
			continue
		}
		visited = append(visited, site)
		if slices.Contains(failpoint.OfCoordinator(), failpoint.Name(site)) {
			steps = append(steps, site)
		}
	}
	if number%2 == 0 && len(steps) > 0 {
		visited = steps
	}
	if len(visited) == 0 {
		return ""
	}
	slices.Sort(visited)
	return visited[number/2%len(visited)]
}

// reset breaks the connections that a node has dialled, and returns how many.
func (in *injector) reset(ctx context.Context, i int) (broken int) {
	p, err := in.nodes.look(i)
	if err != nil || !p.Running() || p.AdminAddress == "" {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c := faults.Client{Admin: p.AdminAddress, HTTP: in.nodes.web}
	before, err := c.Report(ctx)
	if err != nil {
		return 0 // one that is paused has none reset
	}
	after, err := c.Reset(ctx)
	if err != nil {
		return 0
	}
	broken = int(after.Struck.ConnectionsReset - before.Struck.ConnectionsReset)
	in.tally.Effect(fault.Reset, "peer connections", float64(broken))
	return broken
}
