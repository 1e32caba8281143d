package main

import (
	"fmt"
	"slices"
)

// timesThreeNodes names a round's rate as a multiple of that of one cluster of the control.
const timesThreeNodes = "times_three_nodes"

// scaleTable prints the rows of a fleet, with their ratios to some of its members.
type scaleTable struct {
	fleet []*contender
	bases []int   // positions in the fleet; none if the first is the control
	cores float64 // of each server's quota
}

func (b *scaleBench) tableOf(fleet []*contender) (scaleTable, error) {
	t := scaleTable{fleet: fleet, cores: b.Cores}
	if b.Together && b.against == nil {
		t.bases = []int{0}
	}
	for _, name := range b.against {
		i := slices.IndexFunc(fleet, func(c *contender) bool { return c.name == name })
		if i < 0 {
			return t, fmt.Errorf("-against has %q, which is neither a variant of -ringfort nor etcd in -systems", name)
		}
		t.bases = append(t.bases, i)
	}
	return t, nil
}

func (t scaleTable) printHeader() {
	columns := []string{"request", "callers/clients", "system", "per second"}
	if t.bases == nil {
		columns = append(columns, "times three nodes")
	}
	for _, i := range t.bases {
		columns = append(columns, "rate vs "+t.fleet[i].name)
	}
	columns = append(columns, "busiest node's CPU", "all nodes' CPU")
	for _, i := range t.bases {
		columns = append(columns, "CPU vs "+t.fleet[i].name)
	}
	columns = append(columns, "client CPU")
	if t.cores > 0 {
		columns = append(columns, "quota used by the busiest; all")
	}
	printHeader(append(columns, "machine idle")...)
}

// print prints the rows of one request, which are in the order of the fleet.
func (t scaleTable) print(rows []row) {
	for i, r := range rows {
		cells := []string{fmt.Sprintf("%.0f", r.median(perSecond))}
		if t.bases == nil {
			cells = append(cells, spread(t.recordTimesThreeNodes(r, rows[0])))
		}
		cells = append(cells, t.ratios(rows, i, perSecond)...)
		cells = append(cells, fmt.Sprintf("%.0f µs", r.median(named(busiestCPU))), fmt.Sprintf("%.0f µs", r.median(serverCPU)))
		cells = append(cells, t.ratios(rows, i, serverCPU)...)
		cells = append(cells, fmt.Sprintf("%.0f µs", r.median(clientCPU)))
		if t.cores > 0 {
			nodes := len(t.fleet[i].system.pids())
			cells = append(cells, fmt.Sprintf("%.0f %%; %.0f %%", t.quotaUsed(r, named(busiestCPU), 1), t.quotaUsed(r, serverCPU, nodes)))
		}
		cells = append(cells, fmt.Sprintf("%.0f %%", 100*r.median(named(machineIdle))))
		r.printAs([]string{r.Load, r.Shape, r.System}, cells...)
	}
}

// ratios compares a figure of one row with that of each base, round by round.
func (t scaleTable) ratios(rows []row, of int, f figure) (cells []string) {
	for _, base := range t.bases {
		var values []float64
		if base != of {
			values = perRound(rows[of], rows[base], f, quotient)
		}
		cells = append(cells, spread(values))
	}
	return cells
}

// recordTimesThreeNodes also stores its result in the rounds, for the chart.
func (t scaleTable) recordTimesThreeNodes(r, control row) []float64 {
	controls := float64(len(t.fleet[0].system.pids()) / controlNodes)
	times := perRound(r, control, perSecond, func(own, control float64) float64 { return own / control * controls })
	for round, value := range times {
		r.Rounds[round].Figures[timesThreeNodes] = value
	}
	return times
}

// quotaUsed turns the CPU time per request of so many nodes into a percentage of their quotas.
func (t scaleTable) quotaUsed(r row, cpu figure, nodes int) float64 {
	return 100 * r.median(func(r result) float64 { return cpu(r) / 1e6 * r.PerSecond / t.cores / float64(nodes) })
}
