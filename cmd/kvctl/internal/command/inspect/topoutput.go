package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// topKeyBytes is how much of a key a table shows.
const topKeyBytes = 100

// topReport is what kvctl top shows.
type topReport struct {
	coding  output.Coding
	traffic *adminv1.TrafficResponse
	shards  []rated[health.Shard]
	nodes   []rated[health.NodeRef] // those that have reported
}

// rated is a shard or a node with its load.
type rated[T any] struct {
	of   T
	rate *adminv1.Rate
}

func busiestFirst[T any](a, b rated[T]) int {
	return cmp.Compare(b.rate.GetReads()+b.rate.GetWrites(), a.rate.GetReads()+a.rate.GetWrites())
}

func newTopReport(status *health.Report, traffic *adminv1.TrafficResponse, c output.Coding) *topReport {
	r := &topReport{coding: c, traffic: traffic}
	rates := make(map[uint64]*adminv1.Rate)
	for _, s := range traffic.GetShards() {
		rates[s.GetShard()] = s.GetRate()
	}
	for _, s := range status.Shards {
		if !s.System {
			r.shards = append(r.shards, rated[health.Shard]{s, rates[s.ID]})
		}
	}
	for _, node := range status.Nodes {
		for _, n := range traffic.GetNodes() {
			if n.GetNodeId() == node.ID {
				r.nodes = append(r.nodes, rated[health.NodeRef]{node.NodeRef, n.GetRate()})
			}
		}
	}
	slices.SortStableFunc(r.shards, busiestFirst)
	slices.SortStableFunc(r.nodes, busiestFirst)
	return r
}

// missing returns an error for the nodes that have not reported, or nil.
func (r *topReport) missing() error {
	var missing []error
	for _, n := range r.traffic.GetMissing() {
		missing = append(missing, fmt.Errorf("the requests of %s are not included: %s", output.Coding{}.Printable(n.GetName()), output.Coding{}.Printable(n.GetReason())))
	}
	return errors.Join(missing...)
}

func (r *topReport) windowSeconds() float64 { return float64(r.traffic.GetWindowUs()) / 1e6 }

// text is the report with at most limit rows in each table.
func (r *topReport) text(limit int) string {
	var b strings.Builder
	var reads, writes float64
	for _, n := range r.traffic.GetNodes() {
		reads += n.GetRate().GetReads()
		writes += n.GetRate().GetWrites()
	}
	fmt.Fprintf(&b, "%s reads/s and %s writes/s over the last %.0f s.", perSecond(reads), perSecond(writes), r.windowSeconds())
	if len(r.traffic.GetKeys())+len(r.traffic.GetSlots()) == 0 {
		b.WriteString(" No key or slot stands out.")
	}
	b.WriteString("\n")
	topTable(&b, "HOT KEY\tSLOT\tSHARD\tREADS/S\tWRITES/S", r.traffic.GetKeys(), limit, func(k *adminv1.HotKey) string {
		return output.Fields(r.keyCell(k.GetKey()), k.GetSlot(), k.GetShard(), rateCells(k.GetRate()))
	})
	topTable(&b, "HOT SLOT\tSHARD\tREADS/S\tWRITES/S", r.traffic.GetSlots(), limit, func(s *adminv1.HotSlot) string {
		return output.Fields(s.GetSlot(), s.GetShard(), rateCells(s.GetRate()))
	})
	topTable(&b, "SHARD\tLEADER\tON DISK\tREADS/S\tWRITES/S", r.shards, limit, func(s rated[health.Shard]) string {
		return output.Fields(s.of.ID, leaderCell(s.of), output.SizeOrDash(dataBytes(s.of)), rateCells(s.rate))
	})
	topTable(&b, "NODE\tREADS/S\tWRITES/S", r.nodes, limit, func(n rated[health.NodeRef]) string {
		return output.Fields(n.of.Label(), rateCells(n.rate))
	})
	return b.String()
}

// topTable appends a table of the first entries, unless there are none.
func topTable[T any](b *strings.Builder, header string, entries []T, limit int, row func(T) string) {
	if len(entries) == 0 {
		return
	}
	w := tabwriter.NewWriter(b, 0, 8, 2, ' ', 0)
	fmt.Fprintf(w, "\n%s\n", header)
	for _, e := range entries[:min(limit, len(entries))] {
		fmt.Fprintln(w, row(e))
	}
	if more := len(entries) - limit; more > 0 {
		fmt.Fprintf(w, "(%d more)\n", more)
	}
	_ = w.Flush() // A strings.Builder does not fail.
}

// keyCell shows a key without control characters, and shortens a long one.
func (r *topReport) keyCell(stored []byte) string {
	key, suffix := output.SplitKey(stored)
	switch {
	case len(key) == 0:
		return "(not readable by you)"
	case len(key) > topKeyBytes:
		return r.coding.Printable(string(key[:topKeyBytes])) + "..." + suffix
	}
	return r.coding.Printable(string(key)) + suffix
}

func rateCells(r *adminv1.Rate) string {
	return output.Fields(perSecond(r.GetReads()), perSecond(r.GetWrites()))
}

// perSecond shows a rate, with a decimal only if it is low.
func perSecond(rate float64) string {
	if rate > 0 && rate < 10 {
		return fmt.Sprintf("%.1f", rate)
	}
	return humanize.Comma(int64(math.Round(rate)))
}

func dataBytes(s health.Shard) *uint64 {
	if s.Load == nil {
		return nil
	}
	return &s.Load.DataBytes
}

func (r *topReport) json() output.Object {
	withRate := func(o output.Object, rate *adminv1.Rate) output.Object {
		tenths := func(v float64) float64 { return math.Round(10*v) / 10 }
		return append(o, output.Member{"reads_per_second", tenths(rate.GetReads())}, output.Member{"writes_per_second", tenths(rate.GetWrites())})
	}
	keys, slots, shards, nodes := []output.Object{}, []output.Object{}, []output.Object{}, []output.Object{}
	for _, k := range r.traffic.GetKeys() {
		key, db := keyJSON(r.coding, k.GetKey())
		keys = append(keys, withRate(output.Object{key, db, {"slot", k.GetSlot()}, {"shard", k.GetShard()}}, k.GetRate()))
	}
	for _, s := range r.traffic.GetSlots() {
		slots = append(slots, withRate(output.Object{{"slot", s.GetSlot()}, {"shard", s.GetShard()}}, s.GetRate()))
	}
	for _, s := range r.shards {
		shards = append(shards, withRate(output.Object{{"id", s.of.ID}, {"data_bytes", dataBytes(s.of)}, {"leader", s.of.Leader}}, s.rate))
	}
	for _, n := range r.nodes {
		nodes = append(nodes, withRate(output.Object{{"name", n.of.Name}, {"id", n.of.ID}}, n.rate))
	}
	missing := r.traffic.GetMissing()
	return output.Object{
		{"window_s", r.windowSeconds()}, {"complete", len(missing) == 0},
		{"keys", keys}, {"slots", slots}, {"shards", shards}, {"nodes", nodes}, output.MissingNodesJSON(missing),
	}
}
