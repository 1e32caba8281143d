package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
)

// This file has the actions that change slot ranges: split and merge.

// splitChoice is the form that chooses the first slot of the new shard.
type splitChoice struct {
	Shard             uint64
	Slot, Least, Most uint32
}

func proposeSplit(r *request, s survey) (*proposal, error) {
	shard, err := s.shard(r.param("shard"))
	if err != nil {
		return nil, err
	}
	p := &proposal{Title: fmt.Sprintf("Split shard %d", shard.ID), Subject: shardLink(shard)}
	if shard.System || shard.To-shard.From < 2 {
		p.refuse("only a data shard with at least two slots can be split")
		return p, nil
	}
	// Only the replicas know the middle of the data, so the default is the middle of the range.
	at := (shard.From + shard.To) / 2
	p.Split = &splitChoice{shard.ID, at, shard.From + 1, shard.To - 1}
	if text := r.option("slot"); text != "" {
		slot, err := strconv.ParseUint(text, 10, 32)
		if at = uint32(slot); err != nil || at < p.Split.Least || at > p.Split.Most {
			p.refuse("the new shard must start at a slot from %d to %d", p.Split.Least, p.Split.Most)
			return p, nil
		}
		p.Split.Slot = at
	}
	p.requireIntact(s, shard)
	p.Summary = "A new shard on the same nodes takes over the upper part of the range. No data is copied. " +
		"Requests for its keys wait until it has elected a leader. The sizes assume that the data is spread evenly over the slots."
	p.Command = fmt.Sprintf("kvctl shard split %d --at %d", shard.ID, at)
	p.Confirm, p.URL = fmt.Sprintf("Split at slot %d", at), fmt.Sprintf("/ui/actions/split?shard=%d&slot=%d", shard.ID, at)
	p.Basis = fmt.Sprint(shard.ArcEpoch, at)
	before := s.rangeOf(shard)
	lower, upper := before, before
	lower.When, lower.Last, lower.Size.Bytes = "After", at-1, before.Size.Bytes*uint64(at-shard.From)/uint64(shard.To-shard.From)
	upper.When, upper.Shard, upper.From, upper.Size.Bytes = "After", "New", at, before.Size.Bytes-lower.Size.Bytes
	p.Ranges = []rangeRow{before, lower, upper}
	p.run = func(ctx context.Context) (string, error) {
		split, err := r.opts.Admin.SplitShard(ctx, &adminv1.SplitShardRequest{Shard: shard.ID, At: at, ArcEpoch: shard.ArcEpoch})
		return fmt.Sprintf("The new shard %d owns slots %d–%d.", split.GetChild().GetShard(), upper.From, upper.Last), err
	}
	return p, nil
}

func proposeMerge(r *request, s survey) (*proposal, error) {
	left, err := s.shard(r.param("shard"))
	if err != nil {
		return nil, err
	}
	p := &proposal{Title: fmt.Sprintf("Merge shard %d", left.ID), Subject: shardLink(left)}
	i := slices.IndexFunc(s.Shards, func(other health.Shard) bool { return !other.System && other.From == left.To })
	if left.System || i < 0 {
		p.refuse("no data shard follows shard %d in slot order", left.ID)
		return p, nil
	}
	right := s.Shards[i]
	p.requireIntact(s, left)
	p.requireIntact(s, right)
	p.Title += fmt.Sprintf(" with shard %d", right.ID)
	p.Summary = fmt.Sprintf("Shard %d takes over the slots of shard %d, which then no longer exists. Replicas that are on different nodes "+
		"are brought together first. Requests for the keys of shard %[2]d pause briefly.", left.ID, right.ID)
	p.Command = fmt.Sprintf("kvctl shard merge %d", left.ID)
	p.Confirm, p.URL = fmt.Sprintf("Merge shards %d and %d", left.ID, right.ID), fmt.Sprintf("/ui/actions/merge?shard=%d", left.ID)
	p.Basis = fmt.Sprint(left.ArcEpoch, left.MemberEpoch, right.ID, right.ArcEpoch, right.MemberEpoch)
	merged, second := s.rangeOf(left), s.rangeOf(right)
	merged.When, merged.Last = "After", second.Last
	merged.Size = size{merged.Size.Bytes + second.Size.Bytes, merged.Size.Known && second.Size.Known}
	p.Ranges = []rangeRow{s.rangeOf(left), second, merged}
	sources, targets := replicasApart(right, left), replicasApart(left, right)
	for i := range min(len(sources), len(targets)) {
		p.Transfers = append(p.Transfers, transferRow{right.ID, sources[i].Label(), targets[i].Label(), second.Size})
	}
	p.run = func(ctx context.Context) (string, error) {
		response, err := r.opts.Admin.MergeShard(ctx, &adminv1.MergeShardRequest{Shard: left.ID, Right: right.ID})
		arc := response.GetRecord().GetArc()
		return fmt.Sprintf("Shard %d owns slots %d–%d.", left.ID, arc.GetFrom(), arc.GetTo()-1), err
	}
	return p, nil
}

// replicasApart returns the replicas of a shard whose nodes have none of the other shard.
func replicasApart(shard, other health.Shard) []health.Replica {
	return slices.DeleteFunc(slices.Clone(shard.Replicas), func(r health.Replica) bool { return hasReplica(other, r.NodeID) })
}

// requireIntact applies the conditions under which the controller changes a shard's range.
func (p *proposal) requireIntact(s survey, shard health.Shard) {
	if !shard.Ready {
		p.refuse("shard %d has no leader", shard.ID)
	}
	if len(shard.Replicas) != int(s.Factor) || slices.ContainsFunc(shard.Replicas, isLearner) {
		p.refuse("shard %d has an unfinished move", shard.ID)
	}
	for _, r := range shard.Replicas {
		if r.State == "" || r.State == health.StateQuarantined {
			p.refuse("the replica of shard %d on %s is not running", shard.ID, r.Label())
		}
	}
	for _, problem := range s.Problems {
		if (problem.Code == health.ReplicasDiffer || problem.Code == health.ReplicaDiverged) && slices.Contains(problem.Shards, shard.ID) {
			p.refuse("%s", problem.What)
		}
	}
}

func (s survey) rangeOf(shard health.Shard) rangeRow {
	var nodes []string
	for _, r := range shard.Replicas {
		nodes = append(nodes, r.Label())
	}
	slices.Sort(nodes)
	return rangeRow{"Now", fmt.Sprint(shard.ID), shard.From, shard.To - 1, s.sizes[shard.ID], strings.Join(nodes, ", ")}
}
