package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// SetAside is a replica that a repair gave up, and that its node keeps for the operator.
type SetAside struct {
	Replica  uint64    `json:"replica"`
	Shard    uint64    `json:"shard"`
	From     uint32    `json:"from"`
	To       uint32    `json:"to"` // exclusive
	Time     time.Time `json:"time"`
	Reason   string    `json:"reason"`
	Bytes    uint64    `json:"bytes"`
	Version  uint64    `json:"version"`            // of its last write
	Warnings []string  `json:"warnings,omitempty"` // why an export may lack writes
}

func setAsideOf(replicas []*adminv1.SetAsideReplica) (all []SetAside) {
	for _, r := range replicas {
		all = append(all, SetAside{
			Replica: r.GetReplica(), Shard: r.GetShard(), From: r.GetSlots().GetFrom(), To: r.GetSlots().GetTo(),
			Time: timeOrZero(r.GetUnixUs()), Reason: r.GetReason(), Bytes: r.GetBytes(), Version: r.GetVersion(), Warnings: r.GetWarnings(),
		})
	}
	return all
}

// setAsideProblems never names the command that discards a replica, because operators run hints unread.
func (s *Report) setAsideProblems() (all []Problem) {
	for _, n := range s.Nodes {
		for _, r := range n.SetAside {
			all = append(all, Problem{
				Code: ReplicaSetAside, Nodes: []string{n.ID}, Shards: []uint64{r.Shard},
				What: fmt.Sprintf("%s has set aside a replica of shard %d (%s) that may hold lost writes: %s",
					n.Label(), r.Shard, humanize.IBytes(r.Bytes), oneLine(r.Reason)),
				Hint: fmt.Sprintf("keep the node's data directory, and save the keys with "+
					"kvctl shard set-aside export %d --file replica-%[1]d.ndjson.gz (docs/operate/repair.md)", r.Replica),
			})
		}
	}
	return all
}

// recoveredEpoch is the lowest member epoch of a recovered shard; see recovery.Margin.
const recoveredEpoch = 1000

// mayHoldLostWrites reports whether a recovery may have given up any replica of an unreachable node.
func (s *Report) mayHoldLostWrites(n Node) bool {
	recoveredWithout := func(shard Shard) bool {
		return shard.MemberEpoch >= recoveredEpoch && !slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return r.NodeID == n.ID })
	}
	return s.mayBeGivenUp(n) || !n.Reachable && slices.ContainsFunc(s.Shards, recoveredWithout)
}

// restartCaveat qualifies the advice to start nodes.
func (s *Report) restartCaveat(nodes ...Node) string {
	if !slices.ContainsFunc(nodes, s.mayHoldLostWrites) {
		return ""
	}
	return "; keep the data directory, from which the node sets aside any replicas that a recovery gave up (docs/operate/repair.md)"
}
