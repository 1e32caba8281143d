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
	"github.com/ringfort/ringfort/raftstore/snapshot/headroom"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds out which transfers are repairs, and sets their rate (ADR 0125).

// answerWithin leaves a part of each window after the slowest answer.
const answerWithin = headroom.WindowLength * 4 / 5

// answers has nil for a node that did not answer in time.
type answers map[shardmap.NodeID]*peerv1.HeadroomResponse

// Headroom implements transport.SnapshotHost.
func (h *Host) Headroom() *peerv1.HeadroomResponse {
	clients := h.engine.Budget().Clients()
	answer := &peerv1.HeadroomResponse{
		Reads: servedToProto(clients.Reads.Total()), Writes: servedToProto(clients.Writes.Total()), Strained: h.opts.Strained(),
	}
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
	var governor headroom.Governor
	for {
		window, left := headroom.WindowAt(time.Duration(h.opts.Clock.WallMicros()) * time.Microsecond)
		now := time.Now()
		transfers, repairs := limiter.Transfers()
		if len(transfers) == 0 {
			return
		}
		if window.Calm() {
			limiter.SetSpeedup(1) // without waiting for the answers
		}
		if len(repairs) > 0 && limiter.Elastic() {
			got := h.ask(ctx, h.affectedBy(transfers))
			h.markRepairs(transfers, got)
			limiter.SetSpeedup(governor.Next(window, now, got.reports()))
		} else {
			governor = headroom.Governor{}
			h.markRepairs(transfers, h.ask(ctx, h.leadersOf(transfers)))
		}
		if clock.Sleep(ctx, left-time.Since(now)) != nil {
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

func (a answers) reports() map[shardmap.NodeID]*headroom.Report {
	reports := make(map[shardmap.NodeID]*headroom.Report, len(a))
	for node, answer := range a {
		reports[node] = nil
		if answer != nil {
			reports[node] = &headroom.Report{
				Reads: servedFromProto(answer.GetReads()), Writes: servedFromProto(answer.GetWrites()), Strained: answer.GetStrained(),
			}
		}
	}
	return reports
}

func servedToProto(s bulk.Served) *peerv1.ServedRequests {
	return &peerv1.ServedRequests{Count: s.Count, LatencyNs: int64(s.Latency)}
}

func servedFromProto(s *peerv1.ServedRequests) bulk.Served {
	return bulk.Served{Count: s.GetCount(), Latency: time.Duration(s.GetLatencyNs())}
}
