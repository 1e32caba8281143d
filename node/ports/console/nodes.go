package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cluster/health"
)

// A page shows only so many planned moves, and so many reasons why they wait.
const shownMoves, shownWaits = 10, 4

// badge is a state in words. Its level chooses a colour and a symbol.
type badge struct{ Level, Text string }

const (
	good    = "good"
	warning = "warning"
	bad     = "bad"
	neutral = "neutral"
)

type nodeRow struct {
	health.Node
	State    badge
	Draining bool
	StopRisk string // why a cordoned node must not be stopped yet
	// Known says that the figures of an unreachable node are from LastSeen.
	Known    bool
	LastSeen time.Time
	Up       time.Duration
	Rate     float64
	Measured bool // Rate is known
	// The bars compare nodes with each other, or the disk's contents with its size.
	ReplicaShare, RateShare, DiskShare meter
	Stored, Available                  uint64
	Usage                              *adminv1.NodeUsage // nil if the node has not responded
	CPUShare, MemoryShare              meter
}

type nodes struct {
	Rows      []nodeRow
	Addresses addressBook
	Links     []linkRow
	Moves     moves
}

func nodesPage(r *request) (page, error) {
	var traffic figure[*adminv1.TrafficResponse]
	var plan figure[*adminv1.PlacementPlanResponse]
	var book figure[addressBook]
	state, err := r.gather(r.figures.rates.into(r.ctx, &traffic), r.figures.plan.into(r.ctx, &plan), r.figures.addresses.into(r.ctx, &book))
	if err != nil {
		return page{}, err
	}
	rates := make(map[string]float64)
	var mostRate, mostReplicas float64
	for _, n := range traffic.Value.GetNodes() {
		rates[n.NodeId], mostRate = total(n.Rate), max(mostRate, total(n.Rate))
	}
	for _, n := range state.Nodes {
		mostReplicas = max(mostReplicas, float64(n.Replicas))
	}
	p := nodes{Addresses: book.Value, Moves: movesOf(plan, state)}
	for _, n := range state.Nodes {
		row := newNodeRow(n, state)
		row.Rate, row.RateShare = rates[n.ID], newMeter(rates[n.ID], mostRate)
		row.Measured = n.Reachable && measured(traffic, n.ID)
		row.ReplicaShare = newMeter(float64(row.Replicas), mostReplicas)
		p.Rows = append(p.Rows, row)
		p.Links = append(p.Links, newLinkRow(n))
	}
	return page{template: "nodes", Title: "Nodes", Refresh: liveRefresh, Data: p}, nil
}

func newNodeRow(n health.Node, state *clusterState) nodeRow {
	seen := state.lastSeen[n.ID]
	row := nodeRow{Node: seen.node, State: nodeState(n, state), Draining: state.draining[n.ID], Known: !seen.at.IsZero(), LastSeen: seen.at}
	row.NodeRef, row.Zone, row.Reachable, row.Note, row.Leaders = n.NodeRef, n.Zone, n.Reachable, cmp.Or(n.Unreachable, n.Note), n.Leaders
	if row.CordonedUntil = n.CordonedUntil; n.Cordoned() && n.Unreachable == "" {
		_, row.Note, _ = strings.Cut(n.Note, "; ") // The note begins with the cordon, which the page shows in local time.
		row.StopRisk = state.StopRisk(n.ID)
	}
	row.Up, row.Stored = seconds(row.Uptime), row.LogBytes+row.StateBytes
	if u := seen.usage; u != nil {
		row.Usage, row.CPUShare, row.MemoryShare = u, newMeter(u.CpuCores, float64(u.CpuLimit)), newMeter(float64(u.MemoryBytes), float64(u.MemoryLimitBytes))
	}
	if row.Free != nil {
		row.Available, row.DiskShare = *row.Free, newMeter(float64(row.Total)-float64(*row.Free), float64(row.Total))
	}
	return row
}

func nodeState(n health.Node, state *clusterState) badge {
	// A link to a node that is down is that node's problem.
	cutOff := slices.ContainsFunc(state.Problems, func(p health.Problem) bool { return p.Code == health.LinkDown && slices.Contains(p.Nodes, n.ID) })
	switch {
	case !n.Reachable:
		return badge{bad, "Unreachable"}
	case n.Hangs:
		return badge{bad, "Disk stalled"}
	case n.Level == "low" || n.Level == "critical":
		return badge{bad, "Disk full"}
	case !n.Serving():
		return badge{warning, sentence(n.Phase)}
	case cutOff:
		return badge{warning, "Links down"}
	case n.Slow != "":
		return badge{warning, "Slow " + n.SlowPart()}
	case state.draining[n.ID]:
		return badge{neutral, "Draining"}
	case n.Cordoned():
		return badge{neutral, "Cordoned"}
	}
	return badge{good, "Serving"}
}

type moves struct {
	freshness
	Rows  []moveRow
	More  int
	Waits string
}

type moveRow struct {
	Shard            uint64
	From, To, Reason string
	State            badge
	Sent, Size       uint64
	Progress         meter
}

func movesOf(plan figure[*adminv1.PlacementPlanResponse], state *clusterState) moves {
	m := moves{freshness: plan.freshness, Waits: plan.Value.GetWaits()}
	if reasons := strings.Split(m.Waits, "; "); len(reasons) > shownWaits {
		m.Waits = strings.Join(reasons[:shownWaits], "; ") + "; and " + plural(len(reasons)-shownWaits, "further reason")
	}
	add := func(steps []*adminv1.PlacementStep, as badge) {
		for _, s := range steps {
			if len(m.Rows) == shownMoves {
				m.More++
				continue
			}
			m.Rows = append(m.Rows, moveRow{
				Shard: s.Shard, From: state.nameOf(s.FromNode), To: state.nameOf(s.ToNode), Reason: events.MoveReason(s.Reason), State: as,
				Sent: s.SentBytes, Size: s.TotalBytes, Progress: newMeter(float64(s.SentBytes), float64(s.TotalBytes)),
			})
		}
	}
	add(plan.Value.GetMoving(), badge{good, "Moving"})
	add(plan.Value.GetStuck(), badge{bad, "Blocked"})
	add(plan.Value.GetNext(), badge{neutral, "Planned"})
	return m
}
