package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"runtime"
	"strconv"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/tests/peers/internal/cgroup"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// scaling measures Ringfort clusters of several sizes under equal load per node.
type scaling struct {
	options
	Nodes  []int         `json:"nodes"`
	Shards int           `json:"shards_per_node"`
	Quota  float64       `json:"quota_cores"` // 0 if none was applied
	Period time.Duration `json:"period_ns"`
	Procs  int           `json:"gomaxprocs"`

	shape        shape // on three nodes
	parent       string
	removeGroups []func() error
}

func runScale(ctx context.Context, args []string) (err error) {
	s := &scaling{shape: shape{256, 64}}
	f := flag.NewFlagSet("peers scale", flag.ExitOnError)
	s.register(f, "put,get")
	listFlag(f, &s.Nodes, "nodes", "3,6,9", "cluster sizes; ratios refer to the first", parseCount)
	f.IntVar(&s.Keys, "keys", 100_000, "keys per node; keys=N of -ringfort is per node too")
	f.IntVar(&s.Shards, "shards", 2, "shards per node; shards=N of -ringfort is per node too")
	f.Func("shape", "`callers/client-objects` for every three nodes (default 256/64)", func(text string) (err error) {
		s.shape, err = parseShape(text)
		return err
	})
	f.Float64Var(&s.Quota, "quota", 0, "CPU quota of each node in `cores`, such as 0.12; 0 means none")
	f.DurationVar(&s.Period, "period", 20*time.Millisecond, "period over which the quota is enforced")
	f.StringVar(&s.parent, "cgroup", "", "cgroup `directory` below which the nodes' groups are created (default: this process's)")
	f.IntVar(&s.Procs, "gomaxprocs", 0, "GOMAXPROCS of every node (default: all processors, or the quota rounded up to at least 2)")
	parse(f, args, func() error {
		return errors.Join(s.check(), require(s.Shards > 0 && s.Procs >= 0, "-shards and -gomaxprocs must be positive"),
			require(s.Quota == 0 || s.Period > 0 && s.Quota*s.Period.Seconds() >= 0.001, "-quota times -period must be at least 1ms"))
	})
	if s.Quota > 0 {
		s.Procs = cmp.Or(s.Procs, max(2, int(math.Ceil(s.Quota))))
	}
	s.Procs = cmp.Or(s.Procs, runtime.NumCPU())
	// The nodes inherit it. Without it the Go runtime would adapt to the quota in mid-run.
	if err := errors.Join(os.Setenv("GOMAXPROCS", strconv.Itoa(s.Procs)), writeJSON(s.JSON, s, nil)); err != nil {
		return err
	}

	var fleet []*contender
	for _, v := range s.variants() {
		binary, version, err := v.find(s.Bin)
		if err != nil {
			return err
		}
		for _, n := range s.Nodes {
			sized := v
			sized.Shards = n * cmp.Or(v.Shards, s.Shards)
			fleet = append(fleet, &contender{
				name: fmt.Sprintf("%s, %d nodes", v.Name, n), version: version, binary: binary, keys: n * cmp.Or(v.Keys, s.Keys), start: sized.starter(n),
			})
		}
	}
	defer func() { // A group can be removed only after its node has exited.
		for _, remove := range s.removeGroups {
			err = errors.Join(err, remove())
		}
	}()
	return s.withFleet(ctx, fleet, func() error { return s.table(ctx, fleet) })
}

// limit applies the quota to all nodes. It runs after the preload, which would
// otherwise take many minutes.
func (s *scaling) limit(fleet []*contender) (err error) {
	if s.parent == "" {
		if s.parent, err = cgroup.Own(); err != nil {
			return err
		}
	}
	for _, c := range fleet {
		if c.err != nil {
			continue
		}
		for _, pid := range c.system.pids() {
			remove, err := cgroup.Limit(s.parent, pid, s.Quota, s.Period)
			if err != nil {
				return err
			}
			s.removeGroups = append(s.removeGroups, remove)
		}
	}
	return nil
}

// The costs that are counted, as the JSON file names them.
var costs = []string{"raft_entries", "peer_messages", "peer_segments", "log_syncs", "read_rounds", "syscalls", "context_switches"}

func (s *scaling) table(ctx context.Context, fleet []*contender) (err error) {
	quota := "no CPU quota"
	if s.Quota > 0 {
		quota = fmt.Sprintf("a CPU quota of %v cores over %v", s.Quota, s.Period)
		if err := s.limit(fleet); err != nil && len(s.removeGroups) > 0 {
			return fmt.Errorf("only some nodes got a CPU quota: %w", err)
		} else if err != nil {
			s.Quota, quota = 0, fmt.Sprintf("no CPU quota, because setting one failed (%v)", err)
		}
	}
	s.printConditions(fleet)
	fmt.Printf("\nEach node has GOMAXPROCS=%d and %s.\nCosts are per operation, summed over the nodes; ratios to %d nodes are in parentheses.\n"+
		"Peer segments are TCP segments with data between nodes; one can carry several Raft messages.\n"+
		"System calls are only those of the read and write families. Elections are totals of all rounds.\n\n", s.Procs, quota, s.Nodes[0])
	printHeader("load", "callers/clients", "system", "op/s", "Raft entries", "peer messages", "peer segments", "log syncs", "read rounds",
		"system calls", "context switches", "servers' CPU µs", "client CPU µs", "p99 ms", "elections")

	var all []row
	for _, l := range s.Loads {
		var rows []row
		rows, err = s.inTurns(ctx, fleet, l, func(i int) job {
			n := s.Nodes[i%len(s.Nodes)]
			return job{
				shape: shape{max(1, s.shape.callers*n/3), max(1, s.shape.clients*n/3)},
				count: func(ctx context.Context) (map[string]float64, error) { return fleet[i].system.(*ringfort).count(ctx) },
			}
		})
		if err != nil {
			break
		}
		for i, r := range rows {
			printScaled(r, rows[i-i%len(s.Nodes)])
		}
		all = append(all, rows...)
	}
	printUnsettled(all)
	return errors.Join(err, writeJSON(s.JSON, s, all), failures(all))
}

func printScaled(r, base row) {
	cell := func(format string, of figure) string {
		if r.median(of) < 0.0005 { // The ratio of background activity means nothing.
			return "0"
		}
		return fmt.Sprintf(format+" (%s)", r.median(of), r.ratio(base, of))
	}
	cells := []string{cell("%.0f", perSecond)}
	for _, name := range costs {
		cells = append(cells, cell("%.3f", func(r result) float64 { return r.Counts[name] }))
	}
	var elections float64
	for _, round := range r.Rounds {
		elections += round.Counts["elections"] * float64(round.Operations)
	}
	r.print(append(cells, cell("%.0f", serverCPU), cell("%.0f", clientCPU), fmt.Sprintf("%.1f", r.median(p99)/1e3), fmt.Sprintf("%.0f", elections))...)
}

// count reads the running totals of all nodes.
func (r *ringfort) count(ctx context.Context) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	totals := map[string]float64{}
	for _, conn := range r.admins {
		c, err := adminv1.NewAdminClient(conn).Counters(ctx, &adminv1.CountersRequest{})
		if err != nil {
			return nil, fmt.Errorf("read the counters of %s: %w", conn.Target(), err)
		}
		totals["raft_entries"] += float64(c.GetEntriesProposed())
		totals["peer_messages"] += float64(c.GetPeerMessages())
		totals["log_syncs"] += float64(c.GetLogSyncs())
		totals["read_rounds"] += float64(c.GetReadRounds())
		totals["elections"] += float64(c.GetElectionsWon())
	}
	for name, read := range map[string]func([]int) (uint64, error){
		"peer_segments": proc.SegmentsBetween, "syscalls": proc.Syscalls, "context_switches": proc.ContextSwitches,
	} {
		n, err := read(r.pids())
		if err != nil {
			return nil, err
		}
		totals[name] = float64(n)
	}
	return totals, nil
}
