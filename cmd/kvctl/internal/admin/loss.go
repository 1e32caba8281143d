package admin

import (
	"slices"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/shardmap"
)

// What a shard has lost. These are also reasons in the output of kvctl cluster plan.
const (
	LostQuorum   = "no_quorum"
	LostReplicas = "no_replicas"
)

// IsRunning reports whether a replica has reported a state and is not quarantined.
func IsRunning(r health.Replica) bool { return r.State != "" && r.State != health.StateQuarantined }

// LossOf returns what a shard has lost, or "" if it has a leader or can elect one.
func LossOf(s health.Shard) string {
	voters, running := 0, 0
	for _, r := range s.Replicas {
		if r.Role == shardmap.Voter.String() {
			voters++
			if IsRunning(r) {
				running++
			}
		}
	}
	switch {
	case s.Leader != nil || running > voters/2:
		return ""
	case slices.ContainsFunc(s.Replicas, IsRunning):
		return LostQuorum
	}
	return LostReplicas
}
