package health

import (
	"fmt"
	"slices"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// frozenForMerge begins the problem that the replicas of the right shard report during a merge.
const frozenForMerge = "not serving requests: the shard is being merged"

// Reshard is the progress of kvctl cluster reshard.
type Reshard struct {
	State      string `json:"state"`  // none, running, done, failed or canceled
	Target     uint32 `json:"target"` // 0 in the state none
	Automatic  bool   `json:"automatic"`
	Previous   uint32 `json:"previous"`
	Shards     uint32 `json:"shards"` // that the cluster has now
	SplitsLeft uint32 `json:"splits_left"`
	MergesLeft uint32 `json:"merges_left"`
	Reason     string `json:"reason"` // why it waits, or has failed
}

// ReshardOf converts the progress that a node reports.
func ReshardOf(p *adminv1.ReshardProgress) *Reshard {
	t := p.GetTarget()
	r := &Reshard{
		State: "none", Target: t.GetShards(), Automatic: t.GetAutomatic(), Previous: t.GetPreviousShards(), Shards: p.GetShards(),
		SplitsLeft: p.GetSplitsLeft(), MergesLeft: p.GetMergesLeft(), Reason: p.GetWaits() + t.GetFailure(),
	}
	if t != nil {
		r.State = strings.ToLower(strings.TrimPrefix(t.GetState().String(), "RESHARD_STATE_"))
	}
	return r
}

// Steps describes the splits and merges that remain.
func (r *Reshard) Steps() string {
	count := func(n uint32, what string) string {
		if n != 1 {
			what += "s"
		}
		return fmt.Sprintf("%d %s", n, what)
	}
	switch {
	case r.SplitsLeft > 0 && r.MergesLeft > 0:
		return count(r.SplitsLeft, "split") + " and " + count(r.MergesLeft, "merge")
	case r.SplitsLeft > 0:
		return count(r.SplitsLeft, "split")
	case r.MergesLeft > 0:
		return count(r.MergesLeft, "merge")
	}
	return "no split or merge"
}

// String describes a running reshard in one line.
func (r *Reshard) String() string {
	text := fmt.Sprintf("from %d to %d, now at %d, %s left", r.Previous, r.Target, r.Shards, r.Steps())
	if r.Reason != "" {
		text += "; waiting: " + oneLine(r.Reason)
	}
	return text
}

// excuseMerges keeps the moment of each merge from making a reshard look like a failure. A shard that
// stays frozen after the controller has given up is still a problem. The shards must be in slot order.
func (s *Report) excuseMerges(merging uint64) {
	for i := 1; i < len(s.Shards); i++ {
		left, shard := s.Shards[i-1], &s.Shards[i]
		if shard.System {
			continue
		}
		// A merge raises the left epoch above both, and so may a split. Either reaches the map in a moment.
		shard.absorbed = slices.ContainsFunc(left.Replicas, func(r Replica) bool { return r.arcEpoch > max(left.ArcEpoch, shard.ArcEpoch) })
		for j := range shard.Replicas {
			if r := &shard.Replicas[j]; (shard.absorbed || shard.ID == merging) && strings.HasPrefix(r.Problem, frozenForMerge) {
				r.Problem = ""
			}
		}
	}
}
