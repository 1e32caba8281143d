package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the actions that move replicas: drain, undrain and move.

// shownTransfers bounds the replicas for which a drain is planned in advance.
const shownTransfers = 25

var nodesLink = link{Label: "Nodes", URL: "/ui/nodes"}

func proposeDrain(r *request, s survey) (*proposal, error) {
	n, err := s.node(r.param("node"))
	if err != nil {
		return nil, err
	}
	held := s.shardsOn(n.ID)
	p := &proposal{
		Title: "Drain " + n.Label(), Subject: nodesLink, Command: "kvctl node drain " + s.argument(n),
		Confirm: "Drain " + n.Label(), URL: "/ui/actions/drain?node=" + n.ID, Basis: n.ID,
	}
	var bytes uint64
	known := true
	for _, shard := range held {
		bytes, known = bytes+s.sizes[shard.ID].Bytes, known && s.sizes[shard.ID].Known
	}
	replicas := plural(len(held), "replica")
	if known {
		replicas += " (about " + humanize.IBytes(bytes) + ")"
	}
	p.Summary = fmt.Sprintf("The node receives no new replicas, and its %s move to other nodes in the background. The cluster keeps serving. "+
		"The targets below are a forecast, since the cluster plans again after each move.", replicas)
	p.run = func(ctx context.Context) (string, error) {
		_, err := r.opts.Admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: n.ID})
		return "The node is marked as draining. Its replicas move in the background.", err
	}
	staying := 0
	for id, draining := range s.draining {
		if id != n.ID && !draining {
			staying++
		}
	}
	switch draining, member := s.draining[n.ID]; {
	case !member:
		p.refuse("this node has not joined the cluster")
	case draining:
		p.refuse("this node is already draining")
	case staying < int(s.Factor):
		p.refuse("the replication factor is %d, but only %s would remain; add a node first", s.Factor, plural(staying, "usable node"))
	default:
		p.forecastDrain(s, n, held)
	}
	return p, nil
}

func (p *proposal) forecastDrain(s survey, n health.Node, held []health.Shard) {
	shown := held[:min(len(held), shownTransfers)]
	targets := s.plan(n.ID, shown)
	for _, shard := range shown {
		row := transferRow{Shard: shard.ID, From: n.Label(), Size: s.sizes[shard.ID]}
		if to, err := s.node(targets[shard.ID]); err == nil {
			row.To = to.Label()
		}
		p.Transfers = append(p.Transfers, row)
	}
	p.MoreTransfers = len(held) - len(shown)
	if len(targets) < len(shown) {
		p.warn("some replicas cannot move until their shard has a leader and another node can take them")
	}
}

func proposeUndrain(r *request, s survey) (*proposal, error) {
	n, err := s.node(r.param("node"))
	if err != nil {
		return nil, err
	}
	p := &proposal{
		Title: "Stop draining " + n.Label(), Subject: nodesLink, Command: "kvctl node drain " + s.argument(n) + " --cancel",
		Confirm: "Stop draining " + n.Label(), URL: "/ui/actions/undrain?node=" + n.ID, Basis: n.ID,
		Summary: fmt.Sprintf("The node keeps its %s and can receive more. If balancing is enabled, replicas move back to it in the background.",
			plural(len(s.shardsOn(n.ID)), "remaining replica")),
		run: func(ctx context.Context) (string, error) {
			_, err := r.opts.Admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: n.ID, Cancel: true})
			return "The node can hold replicas again.", err
		},
	}
	if !s.draining[n.ID] {
		p.refuse("this node is not draining")
	}
	return p, nil
}

// targetRow is a node that a replica could move to.
type targetRow struct {
	health.Node
	State  badge
	URL    string // empty if it cannot take the replica now
	Chosen bool
}

func proposeMove(r *request, s survey) (*proposal, error) {
	shard, err := s.shard(r.param("shard"))
	if err != nil {
		return nil, err
	}
	from, err := s.node(r.param("from"))
	if err != nil {
		return nil, err
	}
	p := &proposal{Title: fmt.Sprintf("Move shard %d from %s", shard.ID, from.Label()), Subject: shardLink(shard)}
	if !hasReplica(shard, from.ID) {
		p.refuse("shard %d has no replica on %s", shard.ID, from.Label())
		return p, nil
	}
	if !shard.Ready {
		p.refuse("shard %d has no leader", shard.ID)
	}
	chosen := cmp.Or(r.param("to"), s.plan(from.ID, []health.Shard{shard})[shard.ID])
	urlOf := func(to string) string {
		return fmt.Sprintf("/ui/actions/move?shard=%d&from=%s&to=%s", shard.ID, from.ID, to)
	}
	for _, n := range s.Nodes {
		// A node with a learner is a target too, so that an interrupted move can be resumed.
		if n.ID == from.ID || slices.ContainsFunc(shard.Replicas, func(r health.Replica) bool { return r.NodeID == n.ID && !isLearner(r) }) {
			continue
		}
		row := targetRow{Node: n, State: nodeState(n, s.clusterState)}
		if s.condition(n) == placement.Open {
			row.URL, row.Chosen = urlOf(n.ID), n.ID == chosen
		}
		p.Targets = append(p.Targets, row)
	}
	switch i := slices.IndexFunc(p.Targets, func(t targetRow) bool { return t.Chosen }); {
	case i >= 0:
		p.URL = urlOf(chosen)
		p.describeMove(r, s, shard, from, p.Targets[i].Node)
	case slices.ContainsFunc(p.Targets, func(t targetRow) bool { return t.URL != "" }):
		p.refuse("choose a target that is serving and has no replica of shard %d", shard.ID)
	default:
		p.refuse("every other node has a replica of shard %d or cannot take one; add a node first", shard.ID)
	}
	return p, nil
}

func (p *proposal) describeMove(r *request, s survey, shard health.Shard, from, to health.Node) {
	p.Title += " to " + to.Label()
	p.Confirm = "Move to " + to.Label()
	p.Summary = "The new replica receives the data and becomes a voter, and then the old one is deleted. The shard keeps serving. " +
		"If balancing is enabled, the cluster may move replicas afterwards to even out the nodes, and it undoes a move into another copyset."
	p.Command = fmt.Sprintf("kvctl shard move %d --from %s --to %s", shard.ID, s.argument(from), s.argument(to))
	p.Basis = fmt.Sprint(shard.ArcEpoch, shard.MemberEpoch, to.ID)
	p.Transfers = []transferRow{{shard.ID, from.Label(), to.Label(), s.sizes[shard.ID]}}
	inZone := func(zone string) (others int) {
		for _, n := range s.Nodes {
			if n.Zone == zone && n.ID != from.ID && n.ID != to.ID && hasReplica(shard, n.ID) {
				others++
			}
		}
		return others
	}
	if inZone(to.Zone) > inZone(from.Zone) {
		p.warn("the shard would have %d replicas in zone %q, so it would be spread less well", inZone(to.Zone)+1, to.Zone)
	}
	p.run = func(ctx context.Context) (string, error) {
		moved, err := r.opts.Admin.MoveReplica(ctx, &adminv1.MoveReplicaRequest{Shard: shard.ID, FromNode: from.ID, ToNode: to.ID})
		return "The replica has moved. " + sentence(moved.GetLeft()), err
	}
}

func isLearner(r health.Replica) bool { return r.Role == "learner" }

func (s survey) shardsOn(node string) []health.Shard {
	return slices.DeleteFunc(slices.Clone(s.Shards), func(shard health.Shard) bool { return !hasReplica(shard, node) })
}

func (s survey) condition(n health.Node) placement.Condition {
	switch draining, member := s.draining[n.ID]; {
	case draining:
		return placement.Leaving
	case !member || !n.Serving() || n.Cordoned() || n.Hangs || n.Level == "low" || n.Level == "critical":
		return placement.Closed
	}
	return placement.Open
}

// plan returns the nodes to which the cluster's planner would move some shards' replicas from a node.
func (s survey) plan(leaving string, shards []health.Shard) map[uint64]string {
	view := placement.View{Factor: int(s.Factor), Later: make(map[shardmap.ShardID]bool)}
	for _, n := range s.Nodes {
		node := placement.Node{ID: shardmap.NodeID(n.ID), Zone: n.Zone, Condition: s.condition(n)}
		if n.ID == leaving {
			node.Condition = placement.Leaving
		}
		view.Nodes = append(view.Nodes, node)
	}
	for _, shard := range s.Shards {
		record := shardmap.Record{Shard: shardmap.ShardID(shard.ID)}
		for _, r := range shard.Replicas {
			replica := shardmap.Replica{ID: shardmap.ReplicaID(r.ID), Node: shardmap.NodeID(r.NodeID), Role: shardmap.Voter}
			if isLearner(r) {
				replica.Role = shardmap.Learner
			}
			record.Replicas = append(record.Replicas, replica)
		}
		view.Records, view.Later[record.Shard] = append(view.Records, record), true
	}
	for _, shard := range shards {
		view.Later[shardmap.ShardID(shard.ID)] = !shard.Ready
	}
	steps, _ := placement.All(view)
	targets := make(map[uint64]string)
	for _, step := range steps {
		if string(step.From) == leaving && step.To != "" {
			targets[uint64(step.Shard)] = string(step.To)
		}
	}
	return targets
}
