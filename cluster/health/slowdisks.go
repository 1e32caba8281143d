package health

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// slowSync is the sync time from which an election needs more than the default election timeout.
	slowSync = 100 * time.Millisecond
	// longElection is how long a shard may have no leader after an ordinary failure.
	longElection = 2 * time.Second
)

// slowElections reports the sync times of slow voters in shards that have a quorum of running voters
// but cannot elect a leader.
func (s *Report) slowElections() []Problem {
	p := Problem{
		Code: DiskSlow,
		Hint: "an election takes up to eight syncs and the nodes extend their timeouts for it, so wait; " +
			"then find out why these disks are slow (docs/operate/disk.md)",
	}
	slow := make(map[string]bool)
	for _, shard := range s.Shards {
		if shard.Leader != nil || shard.NoQuorum < longElection.Seconds() {
			continue
		}
		voters := shard.voters()
		running := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return !s.node(id).Reachable })
		if len(running) <= len(voters)/2 {
			continue
		}
		slowVoters := slices.DeleteFunc(running, func(id string) bool { return s.node(id).Sync < slowSync.Seconds() })
		for _, id := range slowVoters {
			slow[id] = true
		}
		if len(slowVoters) > 0 {
			p.Shards = append(p.Shards, shard.ID)
		}
	}
	if len(p.Shards) == 0 {
		return nil
	}
	var times []string
	for _, n := range s.Nodes {
		if slow[n.ID] {
			p.Nodes = append(p.Nodes, n.ID)
			times = append(times, fmt.Sprintf("%.0f ms on %s", n.Sync*1000, n.Label()))
		}
	}
	p.What = "slow disks delay elections: a sync takes " + strings.Join(times, ", ")
	return []Problem{p}
}
