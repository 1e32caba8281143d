package sources

import (
	"context"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds out which transfers are repairs, and sets their rate (docs/design/control-plane.md).

const (
	// answerWithin leaves a part of each window after the slowest answer.
	answerWithin = bulk.RepairWindow * 4 / 5
	// A sender's ceiling changes by these factors in each window.
	ceilingRise, ceilingFall = 1.5, 5
)

// answers has nil for a node that did not answer in time.
type answers map[shardmap.NodeID]*peerv1.HeadroomResponse

// Headroom implements transport.SnapshotHost.
func (h *Host) Headroom() *peerv1.HeadroomResponse {
	pressure := h.engine.Budget().RepairPressure(h.opts.Strained())
	answer := &peerv1.HeadroomResponse{Spare: 1 - pressure}
	factor := h.opts.ReplicationFactor()
	for _, g := range h.opts.Groups() {
		if g.LacksCopy(factor) {
			answer.LackingShards = append(answer.LackingShards, uint64(g.Shard()))
		}
	}
	return answer
}

// PaceRepairs runs until ctx ends. It rests while the node sends no snapshot.
func (h *Host) PaceRepairs(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.engine.SnapshotRate().Began():
			h.paceTransfers(ctx)
		}
	}
}

// paceTransfers makes one decision per window, until no transfer is left.
func (h *Host) paceTransfers(ctx context.Context) {
	limiter := h.engine.SnapshotRate()
	ceiling := 1.0
	for {
		next := time.Now().Add(bulk.RepairWindow)
		transfers, repairs := limiter.Transfers()
		if len(transfers) == 0 {
			return
		}
		if len(repairs) > 0 && limiter.Elastic() {
			got := h.ask(ctx, h.affectedBy(transfers))
			h.markRepairs(transfers, got)
			ceiling = got.nextCeiling(ceiling)
			limiter.SetSpeedup(min(ceiling, bulk.Repair.Speedup(got.pressure())))
		} else {
			ceiling = 1
			h.markRepairs(transfers, h.ask(ctx, h.leadersOf(transfers)))
		}
		if clock.Sleep(ctx, time.Until(next)) != nil {
			return
		}
	}
}

// leadersOf returns the nodes that know whether some transfers are repairs.
func (h *Host) leadersOf(transfers []snapshot.Route) (nodes []shardmap.NodeID) {
	for _, route := range transfers {
		if leader, known := h.leaderOf(shardmap.ShardID(route.Group)); known {
			nodes = append(nodes, leader)
		}
	}
	return nodes
}

func (h *Host) leaderOf(shard shardmap.ShardID) (shardmap.NodeID, bool) {
	g, runs := h.opts.Group(shard)
	if !runs {
		return "", false
	}
	hint, known := g.Role().Leader()
	return hint.Node, known
}

// affectedBy returns the nodes whose clients some transfers can delay: both ends, and every leader that
// may need this node for its quorum.
func (h *Host) affectedBy(transfers []snapshot.Route) []shardmap.NodeID {
	nodes := []shardmap.NodeID{h.opts.Self}
	for _, route := range transfers {
		if receiver, _, err := transport.ParseServerID(string(route.To)); err == nil {
			nodes = append(nodes, receiver)
		}
	}
	for _, g := range h.opts.Groups() {
		if hint, known := g.Role().Leader(); known {
			nodes = append(nodes, hint.Node)
		}
	}
	return nodes
}

func (h *Host) ask(ctx context.Context, nodes []shardmap.NodeID) answers {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	responses, errs := fanout.Try(fanout.AtOnce, nodes, func(node shardmap.NodeID) (*peerv1.HeadroomResponse, error) {
		if node == h.opts.Self {
			return h.Headroom(), nil
		}
		return h.opts.Network.AskHeadroom(ctx, node)
	})
	got := make(answers, len(nodes))
	for i, node := range nodes {
		if errs[i] != nil {
			h.opts.Logger.Debug("could not ask a node whether it has room for a faster repair", "peer", node, "err", errs[i])
		}
		got[node] = responses[i]
	}
	return got
}

// markRepairs leaves a transfer as it is while its shard has no leader that answers.
func (h *Host) markRepairs(transfers []snapshot.Route, got answers) {
	for _, route := range transfers {
		leader, _ := h.leaderOf(shardmap.ShardID(route.Group))
		if answer := got[leader]; answer != nil {
			h.engine.SnapshotRate().SetRepair(route.Group, slices.Contains(answer.GetLackingShards(), route.Group))
		}
	}
}

// pressure is the highest of any node that has answered (SN12).
func (a answers) pressure() float64 {
	spare := 1.0
	for _, answer := range a {
		if answer != nil {
			spare = min(spare, answer.GetSpare())
		}
	}
	return 1 - spare
}

// nextCeiling bounds the speedup even where no client would notice. It rises gradually and falls quickly, so
// that a link which the repair fills makes an answer late before it delays the heartbeats for long (SN12).
func (a answers) nextCeiling(ceiling float64) float64 {
	for _, answer := range a {
		if answer == nil {
			return max(ceiling/ceilingFall, 1)
		}
	}
	return min(ceiling*ceilingRise, bulk.Repair.Speedup(0))
}
