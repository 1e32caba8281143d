package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/ports/console/chart"
	"github.com/ringfort/ringfort/shardmap"
)

const shardsPerPage = 25

type shardRow struct {
	health.Shard
	Last          uint32 // slot
	State         badge
	Followers     []health.Replica
	Sized         bool // its leader has reported a size
	Size          uint64
	Reads, Writes float64
	Rate          float64 // both
	Measured      bool    // the rates include the leader's
	SizeShare     meter
	LoadShare     meter
}

type shards struct {
	Ring     chart.Ring
	Total    int // data shards
	Counts   []stateCount
	Zones    []zone
	Moves    moves
	Rows     []shardRow
	Loads    freshness
	Orders   []link
	Filter   string // the name of the node whose shards are listed
	Pages    []link
	From, To int // the rows on this page, from 1
	All      int
}

type stateCount struct {
	badge
	Shards int
}

type zone struct {
	Name  string
	Nodes []zoneNode
}

type zoneNode struct {
	health.Node
	Colour, Leads, Follows int
}

// shardRows gathers the figures of all shards.
func shardRows(r *request, tasks ...func()) (rows []shardRow, state *clusterState, loads figure[*adminv1.ShardLoadsResponse], err error) {
	var traffic figure[*adminv1.TrafficResponse]
	if state, err = r.gather(append(tasks, r.figures.rates.into(r.ctx, &traffic), r.figures.loads.into(r.ctx, &loads))...); err != nil {
		return nil, nil, loads, err
	}
	sizes, rates := make(map[uint64]uint64), make(map[uint64]*adminv1.Rate)
	var largest, busiest float64
	for _, l := range loads.Value.GetShards() {
		sizes[l.Shard], largest = l.DataBytes, max(largest, float64(l.DataBytes))
	}
	for _, s := range traffic.Value.GetShards() {
		rates[s.Shard], busiest = s.Rate, max(busiest, total(s.Rate))
	}
	for _, s := range state.Shards {
		row := shardRow{Shard: s, Last: s.To - 1, State: shardState(s, state.Factor), Reads: rates[s.ID].GetReads(), Writes: rates[s.ID].GetWrites()}
		row.Size, row.Sized = sizes[s.ID]
		row.Rate, row.Measured = row.Reads+row.Writes, s.Leader != nil && measured(traffic, s.Leader.ID)
		row.SizeShare, row.LoadShare = newMeter(float64(row.Size), largest), newMeter(row.Rate, busiest)
		row.Followers = slices.DeleteFunc(slices.Clone(s.Replicas), func(r health.Replica) bool { return s.Leader != nil && r.NodeID == s.Leader.ID })
		rows = append(rows, row)
	}
	return rows, state, loads, nil
}

var (
	unavailable     = badge{bad, "Unavailable"}
	underReplicated = badge{warning, "Under-replicated"}
	available       = badge{good, "Available"}
)

func shardState(s health.Shard, factor uint32) badge {
	running := 0
	for _, r := range s.Replicas {
		if r.Ready && r.Role != "learner" {
			running++
		}
	}
	switch {
	case !s.Ready:
		return unavailable
	case running < int(factor):
		return underReplicated
	}
	return available
}

func shardsPage(r *request) (page, error) {
	var plan figure[*adminv1.PlacementPlanResponse]
	rows, state, loads, err := shardRows(r, r.figures.plan.into(r.ctx, &plan))
	if err != nil {
		return page{}, err
	}
	p := shards{Moves: movesOf(plan, state), Loads: loads.freshness}
	p.drawRing(slices.DeleteFunc(slices.Clone(rows), func(s shardRow) bool { return s.System }), state)
	if node := r.param("node"); node != "" {
		p.Filter = state.nameOf(node)
		rows = slices.DeleteFunc(rows, func(s shardRow) bool {
			return !slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.NodeID == node })
		})
	}
	p.sort(r, rows)
	p.paginate(r, rows)
	return page{template: "shards", Title: "Shards", Refresh: liveRefresh, Data: p}, nil
}

// drawRing gives each node a track, grouped by zone.
func (p *shards) drawRing(rows []shardRow, state *clusterState) {
	byZone := make(map[string][]health.Node)
	for _, n := range state.Nodes {
		byZone[n.Zone] = append(byZone[n.Zone], n)
	}
	var tracks []chart.Track
	for _, name := range slices.Sorted(maps.Keys(byZone)) {
		z := zone{Name: name}
		for _, n := range byZone[name] {
			track := trackOf(n, rows)
			z.Nodes = append(z.Nodes, zoneNode{n, chart.Colour(len(tracks)), len(track.Leads), len(track.Follows)})
			tracks = append(tracks, track)
		}
		p.Zones = append(p.Zones, z)
	}
	segments := make([]chart.Segment, len(rows))
	counts := make(map[badge]int)
	for i, s := range rows {
		segments[i] = chart.Segment{Arc: arcOf(s), ID: s.ID, Level: s.State.Level, Title: fmt.Sprintf("Shard %d, slots %d–%d: %s", s.ID, s.From, s.Last, s.State.Text)}
		counts[s.State]++
	}
	p.Ring, p.Total = chart.NewRing(segments, tracks), len(rows)
	for _, state := range []badge{available, underReplicated, unavailable} {
		if counts[state] > 0 {
			p.Counts = append(p.Counts, stateCount{state, counts[state]})
		}
	}
}

func trackOf(n health.Node, rows []shardRow) chart.Track {
	track := chart.Track{Name: n.Name, Down: !n.Reachable}
	for _, s := range rows {
		switch {
		case s.Leader != nil && s.Leader.ID == n.ID:
			track.Leads = append(track.Leads, arcOf(s))
		case slices.ContainsFunc(s.Followers, func(r health.Replica) bool { return r.NodeID == n.ID }):
			track.Follows = append(track.Follows, arcOf(s))
		}
	}
	return track
}

func arcOf(s shardRow) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(s.From), To: shardmap.Slot(s.To)}
}

var severity = map[string]int{bad: 0, warning: 1, good: 2}

// sort keeps the order of the slots among equals. By default, shards with problems come first.
func (p *shards) sort(r *request, rows []shardRow) {
	chosen := cmp.Or(r.param("sort"), "state")
	for _, order := range []struct {
		param   string
		compare func(a, b shardRow) int
	}{
		{"state", func(a, b shardRow) int { return severity[a.State.Level] - severity[b.State.Level] }},
		{"size", func(a, b shardRow) int { return cmp.Compare(b.Size, a.Size) }},
		{"load", func(a, b shardRow) int { return cmp.Compare(b.Rate, a.Rate) }},
	} {
		p.Orders = append(p.Orders, link{sentence(order.param), r.with("sort", order.param, "page", ""), order.param == chosen})
		if order.param == chosen {
			slices.SortStableFunc(rows, order.compare)
		}
	}
}

func (p *shards) paginate(r *request, rows []shardRow) {
	number, _ := strconv.Atoi(r.param("page")) // anything else is the first page
	last := max((len(rows)+shardsPerPage-1)/shardsPerPage, 1)
	number = min(max(number, 1), last)
	p.All, p.From, p.To = len(rows), (number-1)*shardsPerPage+1, min(number*shardsPerPage, len(rows))
	p.Rows = rows[p.From-1 : p.To]
	if number > 1 {
		p.Pages = append(p.Pages, link{Label: "Previous", URL: r.with("page", strconv.Itoa(number-1))})
	}
	if number < last {
		p.Pages = append(p.Pages, link{Label: "Next", URL: r.with("page", strconv.Itoa(number+1))})
	}
}

// with returns the current query with alternating names and values changed. An empty value is removed.
func (r *request) with(pairs ...string) string {
	query := r.URL.Query()
	for pair := range slices.Chunk(pairs, 2) {
		if query.Set(pair[0], pair[1]); pair[1] == "" {
			query.Del(pair[0])
		}
	}
	return "?" + query.Encode()
}

type shardDetails struct {
	shardRow
	Findings []health.Problem
	Members  []memberRow
	HasNext  bool // it can be merged
	Loads    freshness
}

type memberRow struct {
	health.Replica
	Zone   string
	Status badge
	Behind uint64 // entries that the leader has applied and this replica has not
}

func shardPage(r *request) (page, error) {
	rows, state, loads, err := shardRows(r)
	if err != nil {
		return page{}, err
	}
	i := slices.IndexFunc(rows, func(s shardRow) bool { return strconv.FormatUint(s.ID, 10) == r.PathValue("id") })
	if i < 0 {
		return page{}, notFound("There is no such shard. It may have been merged into its neighbour.")
	}
	s := shardDetails{shardRow: rows[i], HasNext: !rows[i].System && rows[i].To < shardmap.Slots, Loads: loads.freshness}
	s.Findings = slices.DeleteFunc(slices.Concat(state.Problems, state.Warnings), func(p health.Problem) bool { return !slices.Contains(p.Shards, s.ID) })
	for _, replica := range s.Replicas {
		member := memberRow{Replica: replica, Status: replicaState(replica), Behind: s.Applied - min(s.Applied, replica.Applied)}
		if n := slices.IndexFunc(state.Nodes, func(n health.Node) bool { return n.ID == replica.NodeID }); n >= 0 {
			member.Zone = state.Nodes[n].Zone
		}
		s.Members = append(s.Members, member)
	}
	return page{template: "shard", Title: fmt.Sprintf("Shard %d", s.ID), Refresh: liveRefresh, Data: s}, nil
}

func replicaState(r health.Replica) badge {
	switch {
	case r.State == "":
		return badge{bad, "No answer"}
	case r.Problem != "":
		return badge{bad, sentence(r.State)}
	case r.Role == "learner":
		return badge{neutral, "Catching up"}
	case !r.Ready:
		return badge{warning, sentence(r.State)}
	}
	return badge{good, sentence(r.State)}
}
