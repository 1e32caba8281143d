package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// largeBench measures bulk operations and requests on data that exceeds the caches of the nodes.
type largeBench struct {
	options
	Sizes    []int    `json:"sizes"`
	Rows     []string `json:"rows"`
	Systems  []string `json:"systems"`
	Together bool     `json:"together"`

	fleet   []*contender // the last is compared with the others
	samples []sample
	failed  error
}

// sample is one figure of one round.
type sample struct {
	Keys   int     `json:"keys"`
	Round  int     `json:"round"`
	System string  `json:"system"`
	Row    string  `json:"row"`
	Unit   string  `json:"unit"`
	Value  float64 `json:"value"`
}

func runLarge(ctx context.Context, args []string) (err error) {
	b := &largeBench{}
	b.parseFlags(args)
	if err := errors.Join(b.chooseFleet(), writeJSON(b.JSON, b, b.samples)); err != nil {
		return err
	}
	fmt.Printf("%d processors, values of %d bytes, %d rounds\n\n", runtime.NumCPU(), b.ValueSize, b.Rounds)
	for _, c := range b.fleet {
		fmt.Printf("- %s: %s\n", c.name, c.version)
	}
	for _, keys := range b.Sizes {
		err = b.measureSize(ctx, keys)
		b.printTable(keys) // An interrupted run still shows its rounds.
		if err != nil {
			break
		}
	}
	return errors.Join(err, b.failed)
}

func (b *largeBench) parseFlags(args []string) {
	var shared flag.FlagSet
	b.register(&shared, "get")
	f := flag.NewFlagSet("peers large", flag.ExitOnError)
	for _, name := range []string{"bin", "json", "ringfort", "value-size", "seed", "rounds", "duration", "warmup"} {
		f.Var(shared.Lookup(name).Value, name, shared.Lookup(name).Usage)
	}
	f.DurationVar(&b.Settle, "settle", b.Settle, "longest wait for idle servers before each row")
	f.BoolVar(&b.Together, "together", false, "keep a cluster of every system running, and take turns after each row; needs more memory and disk")
	listFlag(f, &b.Sizes, "keys", "1000000,4000000,10000000", "numbers of keys, in multiples of 100", func(text string) (int, error) {
		n, err := parseCount(text)
		return n, errors.Join(err, require(n%loadBatch == 0, text+" is not a multiple of 100"))
	})
	var usual, optional []string
	for _, r := range largeRows {
		if r.optional {
			optional = append(optional, r.name)
		} else {
			usual = append(usual, r.name)
		}
	}
	listFlag(f, &b.Rows, "rows", strings.Join(usual, ","), "all, or any of the default rows and "+strings.Join(optional, ","), func(name string) (string, error) {
		return name, require(name == "all" || slices.Contains(usual, name) || slices.Contains(optional, name), fmt.Sprintf("%q is not a row", name))
	})
	listFlag(f, &b.Systems, "systems", "etcd,ringfort", "what to run", func(name string) (string, error) {
		return name, require(name == "etcd" || name == "ringfort", fmt.Sprintf("%q is not etcd or ringfort", name))
	})
	parse(f, args, func() error {
		b.Keys = slices.Max(b.Sizes)
		return errors.Join(b.check(),
			require(!slices.ContainsFunc(b.Variants, func(v variant) bool { return v.Keys != 0 }), "-ringfort cannot have keys=N"))
	})
	if slices.Contains(b.Rows, "all") {
		b.Rows = slices.Concat(usual, optional)
	}
}

func (b *largeBench) chooseFleet() error {
	if slices.Contains(b.Systems, "etcd") {
		binary, version, err := find(b.Bin, "etcd")
		if err != nil {
			return err
		}
		b.fleet = []*contender{{name: "etcd", version: versionNumber.FindString(version), binary: binary, start: startEtcd}}
	}
	if !slices.Contains(b.Systems, "ringfort") {
		return nil
	}
	for _, v := range b.variants() {
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return err
		}
		if _, err := os.Stat(kvctlBeside(binary)); err != nil {
			return fmt.Errorf("%s needs its own kvctl beside its kvnode: %w", v.Name, err)
		}
		b.fleet = append(b.fleet, &contender{name: v.Name, version: version, binary: binary, start: v.deploy})
	}
	return nil
}

// measureSize gives each system one turn per round, in rotating order.
func (b *largeBench) measureSize(ctx context.Context, keys int) error {
	dir, err := os.MkdirTemp("", "peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	data, original := newDataset(keys, b.ValueSize, b.Seed), new(exportSum)
	atOnce := 1
	if b.Together {
		atOnce = len(b.fleet)
	}
	for round := range b.Rounds {
		var turns []*turn
		for n := range b.fleet {
			i := (n + round) % len(b.fleet)
			turns = append(turns, &turn{options: &b.options, contender: b.fleet[i], round: round + 1, data: data, original: original,
				dir: filepath.Join(dir, "cluster"+strconv.Itoa(i)), location: filepath.Join(dir, "backup"+strconv.Itoa(i)), took: map[string]time.Duration{}})
		}
		for group := range slices.Chunk(turns, atOnce) {
			b.failed = errors.Join(b.failed, runTurns(ctx, group, b.Rows))
			for _, t := range group {
				b.samples = append(b.samples, t.samples...)
			}
			if err := errors.Join(context.Cause(ctx), writeJSON(b.JSON, b, b.samples)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *largeBench) printTable(keys int) {
	type byRound = map[int]float64
	var labels []string
	values := map[[2]string]byRound{} // by label and system
	for _, s := range b.samples {
		if s.Keys != keys {
			continue
		}
		label := s.Row + ", " + s.Unit
		if !slices.Contains(labels, label) {
			labels = append(labels, label)
		}
		cell := [2]string{label, s.System}
		if values[cell] == nil {
			values[cell] = byRound{}
		}
		values[cell][s.Round] = s.Value
	}
	others, last := b.fleet[:len(b.fleet)-1], b.fleet[len(b.fleet)-1]
	columns := []string{fmt.Sprintf("%d keys", keys), last.name}
	for _, c := range others {
		columns = append(columns, c.name, "times "+c.name)
	}
	fmt.Println()
	printHeader(columns...)
	for _, label := range labels {
		own := values[[2]string{label, last.name}]
		cells := []string{label, medianOfRounds(own)}
		for _, c := range others {
			base := values[[2]string{label, c.name}]
			cells = append(cells, medianOfRounds(base), spread(ratiosOfRounds(own, base)))
		}
		printCells(cells...)
	}
}

func medianOfRounds(values map[int]float64) string {
	if len(values) == 0 {
		return "-"
	}
	return rounded(median(slices.Collect(maps.Values(values))))
}

// ratiosOfRounds leaves out the rounds that only one side completed.
func ratiosOfRounds(values, base map[int]float64) (ratios []float64) {
	for round, v := range values {
		if base[round] > 0 {
			ratios = append(ratios, v/base[round])
		}
	}
	return ratios
}

func rounded(v float64) string {
	if v < 100 {
		return fmt.Sprintf("%.2f", v)
	}
	return fmt.Sprintf("%.0f", v)
}
