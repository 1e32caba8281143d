package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/peers/internal/cgroup"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// temporaryLocation is the value of -to for a new directory.
const temporaryLocation = "directory"

// The figures of a backup.
const (
	backupSeconds = "seconds"
	busiestQuota  = "busiest_quota"
)

// backupBench has clusters of several sizes write full backups of the same data, in turns.
type backupBench struct {
	scaleBench
	Locations []string `json:"locations"`
}

func runBackups(ctx context.Context, args []string) (err error) {
	b := new(backupBench)
	shared, f := new(flag.FlagSet), flag.NewFlagSet("peers backups", flag.ExitOnError)
	b.register(shared, "put")
	for _, name := range []string{"bin", "json", "seed", "rounds", "settle"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	f.IntVar(&b.Keys, "keys", 120_000, "keys in each cluster")
	f.IntVar(&b.ValueSize, "value-size", 1024, "bytes of each value")
	f.Float64Var(&b.Cores, "cores", 0.1, "CPU quota of each node")
	f.DurationVar(&b.Period, "period", 20*time.Millisecond, "period of the quota")
	f.IntVar(&b.firstPort, "first-port", 0, "`port` where the search for free ports starts; gossip starts 100 below")
	f.StringVar(&b.cgroup, "cgroup", "", "`directory` of a cgroup whose children get the cpu controller (default: that of this process)")
	listFlag(f, &b.Sizes, "nodes", "3,6", "cluster sizes; ratios refer to the first", parseCount)
	listFlag(f, &b.Locations, "to", temporaryLocation, "directory for a temporary one, or s3://BUCKET/PATH with the AWS_* variables",
		func(text string) (string, error) {
			return text, require(text == temporaryLocation || strings.HasPrefix(text, "s3://"), "it is neither directory nor s3://BUCKET/PATH")
		})
	parse(f, args, func() error {
		return errors.Join(b.check(), require(b.Cores*b.Period.Seconds() >= 0.001, "-cores times -period must be at least 1 ms"))
	})
	removeQuotas, err := b.prepareQuotas()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeQuotas()) }()
	fleet, err := b.fleet()
	if err != nil {
		return err
	}
	return b.withFleet(ctx, fleet, func() error { return b.measureAll(ctx, fleet) })
}

func (b *backupBench) fleet() (fleet []*contender, _ error) {
	v := b.variants()[0]
	v.Flags = []string{"--election-timeout=" + throttledElectionTimeout.String()}
	binary, version, err := v.find(b.Bin)
	for _, nodes := range b.Sizes {
		start := func(ctx context.Context, s setup) (system, error) {
			member, err := v.starter(nodes)(ctx, s)
			return &clusters{members: []system{member}}, err
		}
		fleet = append(fleet, &contender{name: fmt.Sprint(nodes, " nodes"), version: version, binary: binary, keys: b.Keys, start: start})
	}
	return fleet, err
}

// measureAll sets the quotas only now, because loading the data would take many minutes with them.
func (b *backupBench) measureAll(ctx context.Context, fleet []*contender) error {
	fmt.Printf("\nFull backups of %d keys with values of %d bytes, %.2f cores for each node, medians of %d rounds\n\n", b.Keys, b.ValueSize, b.Cores, b.Rounds)
	for _, c := range fleet {
		summary, err := awaitRest(ctx, c, formedRest)
		if err != nil {
			return err
		}
		fmt.Printf("- %s: %s, %s\n", c.name, c.version, summary)
		for _, pid := range c.system.pids() {
			if err := cgroup.Move(b.cgroup, pid, b.Cores, b.Period); err != nil {
				return err
			}
		}
	}
	fmt.Println()
	printHeader("Location", "Cluster", "Seconds", "Speed relative to "+fleet[0].name, "Quota used by the busiest node", "Idle share of the machine")
	for _, location := range b.Locations {
		rows, err := b.measureLocation(ctx, fleet, location)
		if err != nil {
			return err
		}
		for _, r := range rows {
			r.printAs([]string{location, r.System}, fmt.Sprintf("%.2f", r.median(named(backupSeconds))), spread(perRound(r, rows[0], perSecond, quotient)),
				fmt.Sprintf("%.2f", r.median(named(busiestQuota))), fmt.Sprintf("%.2f", r.median(named(machineIdle))))
		}
		b.rows = append(b.rows, rows...)
	}
	return writeJSON(b.JSON, b, b.rows)
}

// measureLocation lets another cluster begin each round. Each backup goes to a new path, so it is a full one.
func (b *backupBench) measureLocation(ctx context.Context, fleet []*contender, location string) ([]row, error) {
	rows := make([]row, len(fleet))
	base := fmt.Sprint(location, "/", time.Now().UnixNano())
	if location == temporaryLocation {
		dir, err := os.MkdirTemp("", "peers-backups-")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(dir)
		base = dir
	}
	for round := range b.Rounds {
		for turn := range fleet {
			i := (turn + round) % len(fleet)
			r, err := b.backUp(ctx, fleet[i], fmt.Sprintf("%s/%d-%d", base, round, i))
			if err != nil {
				return nil, fmt.Errorf("%s, to %s: %w", fleet[i].name, location, err)
			}
			rows[i] = row{System: fleet[i].name, Version: fleet[i].version, Keys: b.Keys, Load: location, Rounds: append(rows[i].Rounds, r)}
		}
	}
	return rows, nil
}

// backUp times the whole command, and then verifies the checksums of its backup.
func (b *backupBench) backUp(ctx context.Context, c *contender, to string) (r result, _ error) {
	cpuBefore, errCPU := cpuOfEach(c.system.pids())
	ticksBefore, errTicks := proc.MachineTicks()
	if err := errors.Join(errCPU, errTicks); err != nil {
		return r, err
	}
	began := time.Now()
	output, err := runWithCredentials(ctx, c, "backup", "create", "--on-nodes", "--rate", "0", "--to", to, "-o", "json")
	took := time.Since(began)
	cpu, errCPU := cpuOfEach(c.system.pids())
	ticks, errTicks := proc.MachineTicks()
	if err := cmp.Or(err, errCPU, errTicks); err != nil {
		return r, err
	}
	var made struct {
		Records int `json:"records"`
		Written int `json:"written_bytes"`
	}
	if err := json.Unmarshal(output, &made); err != nil || made.Records != b.Keys || made.Written < b.Keys*b.ValueSize {
		return r, errors.Join(fmt.Errorf("this is not a full backup: %s", output), err)
	}
	for i := range cpu {
		cpu[i] -= cpuBefore[i]
	}
	r.PerSecond = float64(b.Keys) / took.Seconds()
	r.Figures = map[string]float64{
		backupSeconds: took.Seconds(), busiestQuota: slices.Max(cpu).Seconds() / took.Seconds() / b.Cores, machineIdle: ticks.IdleShareSince(ticksBefore),
	}
	_, err = runWithCredentials(ctx, c, "backup", "verify", "--read", "--from", to)
	return r, err
}

func cpuOfEach(pids []int) (times []time.Duration, _ error) {
	for _, pid := range pids {
		used, err := proc.CPU([]int{pid})
		if err != nil {
			return nil, err
		}
		times = append(times, used)
	}
	return times, nil
}

// runWithCredentials runs kvctl with the variables for S3 that the nodes have inherited.
func runWithCredentials(ctx context.Context, c *contender, args ...string) ([]byte, error) {
	cmd := c.kvctl(ctx, args...)
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "AWS_") || strings.HasPrefix(variable, "RINGFORT_S3_") {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil || strings.Contains(stderr.String(), "warning:") {
		return nil, errors.Join(fmt.Errorf("kvctl %s: %s", strings.Join(args, " "), stderr.String()), err)
	}
	return output, nil
}
