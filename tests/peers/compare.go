package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The values of -rate that are not numbers.
const (
	closedLoop = "max"
	halfOfEtcd = "half"
)

// comparison measures different systems under the same load.
type comparison struct {
	options
	shapes         []shape
	systems, rates []string
	chart          string
	cacheMiB       uint

	fleet []*contender
	rows  []row              // of all tables
	peaks map[string]float64 // etcd's closed-loop rate by load and shape
}

func runCompare(ctx context.Context, args []string) (err error) {
	c := &comparison{peaks: map[string]float64{}}
	f := flag.NewFlagSet("peers", flag.ExitOnError)
	c.register(f, "put,get,95/5,A,B,C,F")
	f.IntVar(&c.Keys, "keys", 1_000_000, "number of keys")
	f.StringVar(&c.chart, "chart", "", "SVG `file` to draw; the chart of a fixed rate gets the rate added to its name")
	f.UintVar(&c.cacheMiB, "pebble-cache", 0, "block cache of Pebble alone in `MiB`; 0 is the default of a node")
	listFlag(f, &c.shapes, "shapes", "1/1,64/64,256/64,256/1", "callers/client-objects", parseShape)
	listFlag(f, &c.systems, "systems", "all", "etcd, nats, redis, ringfort, echo, pebble, or all that are installed", parseSystem)
	listFlag(f, &c.rates, "rate", closedLoop, "max for a closed loop, operations per second, or half for max and then half of etcd's result", parseRate)
	parse(f, args, func() error {
		return errors.Join(c.check(), require(c.selected("etcd") || !slices.Contains(c.rates, halfOfEtcd), "-rate half needs etcd in -systems"),
			require(c.selected("ringfort") || len(c.Variants) == 0, "-ringfort needs ringfort in -systems"))
	})
	if slices.Contains(c.rates, halfOfEtcd) {
		c.rates = slices.Insert(slices.DeleteFunc(c.rates, func(r string) bool { return r == closedLoop }), 0, closedLoop)
	}
	// Finding an unwritable path now saves a long run.
	if err := errors.Join(c.chooseFleet(), writeJSON(c.JSON, c.options, c.rows)); err != nil {
		return err
	}
	return c.withFleet(ctx, c.fleet, func() (err error) {
		c.printConditions(c.fleet)
		for _, rate := range c.rates {
			if err = errors.Join(err, c.table(ctx, rate)); ctx.Err() != nil {
				break
			}
		}
		printUnsettled(c.rows)
		return errors.Join(err, writeJSON(c.JSON, c.options, c.rows), failures(c.rows))
	})
}

func parseSystem(text string) (string, error) {
	name := strings.ToLower(text)
	known := slices.Contains([]string{"all", "etcd", "nats", "redis", "ringfort", "echo", "pebble"}, name)
	return name, require(known, fmt.Sprintf("%q is not a known system", text))
}

func parseRate(text string) (string, error) {
	_, err := parseCount(text)
	return text, require(err == nil || text == closedLoop || text == halfOfEtcd, fmt.Sprintf("%q is not max, half or a positive number", text))
}

func (c *comparison) selected(system string) bool {
	return slices.Contains(c.systems, "all") || slices.Contains(c.systems, strings.ToLower(system))
}

func (c *comparison) chooseFleet() error {
	for _, peer := range []struct {
		name, program string
		start         func(context.Context, setup) (system, error)
	}{{"etcd", "etcd", startEtcd}, {"NATS", "nats-server", startNATS}, {"Redis", "redis-server", startRedis}} {
		if !c.selected(peer.name) {
			continue
		}
		switch binary, version, err := find(c.Bin, peer.program); {
		case err == nil:
			c.fleet = append(c.fleet, &contender{name: peer.name, version: versionNumber.FindString(version), binary: binary, keys: c.Keys, start: peer.start})
		case slices.Contains(c.systems, "all"):
			note("%s is left out: %v", peer.name, err)
		default:
			return err
		}
	}
	if c.selected("ringfort") {
		for _, v := range c.variants() {
			binary, version, err := v.find(c.Bin)
			if err != nil {
				return err
			}
			c.fleet = append(c.fleet, &contender{name: v.Name, version: version, binary: binary, keys: cmp.Or(v.Keys, c.Keys), start: v.starter(3)})
		}
	}
	if c.selected("echo") {
		c.fleet = append(c.fleet, &contender{name: "echo", keys: c.Keys, floor: true, start: startEcho})
	}
	if c.selected("pebble") {
		if c.cacheMiB == 0 {
			var err error
			if c.cacheMiB, err = defaultCacheMiB(c.Bin); err != nil {
				return err
			}
		}
		c.fleet = append(c.fleet, &contender{name: "Pebble", version: fmt.Sprintf("cache of %d MiB", c.cacheMiB), keys: c.Keys, floor: true, start: c.startPebble})
	}
	return nil
}

// bases are the positions in the fleet of the systems that ratios refer to.
func (c *comparison) bases() (at []int) {
	for i, each := range c.fleet {
		otherBuild := slices.ContainsFunc(c.Variants, func(v variant) bool { return v.Name == each.name && v.Binary != "" })
		if each.name == "etcd" || each.name == "NATS" || otherBuild || len(c.Variants) > 1 && each.name == c.Variants[0].Name {
			at = append(at, i)
		}
	}
	return at
}

// table measures all loads and shapes at one value of -rate, and prints and draws them.
func (c *comparison) table(ctx context.Context, rate string) (err error) {
	title, name, compared, chart := "Closed loop", "op/s", figure(perSecond), c.chart
	columns := []string{"load", "callers/clients", "system", "op/s", "p50", "p99", "servers' CPU/op", "client CPU/op"}
	if rate != closedLoop {
		title, name, compared = "Fixed rate of "+rate+" op/s", "p99", p99
		if rate == halfOfEtcd {
			title = "Fixed rate of half of etcd's peak"
		}
		columns, chart = append(columns, "rate", "unsent"), strings.TrimSuffix(chart, ".svg")+"-"+rate+".svg"
	}
	for _, i := range c.bases() {
		columns = append(columns, name+" vs "+c.fleet[i].name)
	}
	fmt.Printf("\n%s:\n\n", title)
	printHeader(columns...)

	var panels [][]row
	for _, l := range c.Loads {
		for _, s := range c.shapes {
			j, cell := job{shape: s}, l.name+" at "+s.String()
			if rate == halfOfEtcd {
				if j.rate = c.peaks[cell] / 2; j.rate == 0 {
					printCells(l.name, s.String(), "all", "failed: etcd has no closed-loop result")
					err = errors.Join(err, fmt.Errorf("%s: etcd has no closed-loop result to halve", cell))
					panels = append(panels, nil)
					continue
				}
			} else if rate != closedLoop {
				j.rate, _ = strconv.ParseFloat(rate, 64) // parseRate has checked it.
			}
			rows, interrupted := c.inTurns(ctx, c.fleet, l, func(int) job { return j })
			if interrupted != nil {
				return interrupted
			}
			for _, r := range rows {
				if rate == closedLoop && r.System == "etcd" && r.Error == "" {
					c.peaks[cell] = r.median(perSecond)
				}
				c.printRow(r, rows, compared)
			}
			c.rows, panels = append(c.rows, rows...), append(panels, rows)
		}
	}
	if c.chart == "" {
		return err
	}
	if rate == closedLoop {
		return drawChart(chart, title+": operations per second", panels, len(c.shapes), "%.0f", perSecond)
	}
	return errors.Join(err, drawChart(chart, title+": p99 in ms", panels, len(c.shapes), "%.1f", func(r result) float64 { return r.P99 / 1e3 }))
}

func (c *comparison) printRow(r row, beside []row, compared figure) {
	cells := []string{
		fmt.Sprintf("%.0f", r.median(perSecond)),
		c.latency(r, p50), c.latency(r, p99),
		fmt.Sprintf("%.1f µs", r.median(serverCPU)), fmt.Sprintf("%.1f µs", r.median(clientCPU)),
	}
	if r.Rate > 0 {
		var unsent uint64 // A median could hide a round that fell behind.
		for _, round := range r.Rounds {
			unsent += round.Unsent
		}
		cells = append(cells, fmt.Sprintf("%.0f", r.Rate), fmt.Sprint(unsent))
	}
	for _, i := range c.bases() {
		cells = append(cells, r.ratio(beside[i], compared))
	}
	r.print(cells...)
}
