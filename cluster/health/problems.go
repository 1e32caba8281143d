package health

import (
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// findProblems runs all checks: nodes first, then shards, then replicas, then risks.
func (s *Report) findProblems() []Problem {
	return slices.Concat(
		s.nodeProblems(), s.linkProblems(), s.slowLinkProblems(), s.gossipProblems(), s.slowElections(), s.unserved(s.away()), s.unseededShards(), s.lostShards(), s.clusterProblems(), s.underReplicated(),
		s.stuckLocks(), s.replicaProblems(), s.lagProblems(), s.minorityView(), s.singleCopy(), s.zoneRisks(), s.differentSettings(),
		s.setAsideProblems(), s.backupProblems(), s.standbyProblems(), s.quotaProblems(), s.namespaceProblems(),
	)
}

func (s *Report) nodeProblems() (all []Problem) {
	for _, n := range s.Nodes {
		for _, p := range slices.Concat(s.connectivity(n), n.cordonProblems(), n.slowProblems(), n.problems(n.Label()), n.certificateProblems(), n.clockProblems(), n.limitProblems(), n.flowProblems(), n.historyProblems()) {
			p.Nodes = []string{n.ID}
			all = append(all, p)
		}
	}
	return all
}

func (s *Report) connectivity(n Node) []Problem {
	if n.Reachable {
		return nil
	}
	what := n.Label() + " is not reachable"
	if heir := s.heirOf(n); heir != "" {
		hint := s.wayOut()
		if n.Cordoned() {
			hint = n.maintenanceHint() + "; if that directory is lost, run kvctl node uncordon " + n.argument()
		} else if n.draining && !s.outvoted() {
			hint = n.leavingHint()
		}
		return []Problem{{Code: NodeReplaced, What: what + ", and another node, " + heir + ", has its address", Hint: hint}}
	}
	if n.reason == adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER {
		what += ", and a node from outside this cluster has its address"
	}
	return []Problem{{Code: NodeUnreachable, What: what, Hint: s.awayHint(n) + s.restartCaveat(n)}}
}

// away returns the labels of the unreachable nodes that may come back with a replica.
func (s *Report) away() (labels []string) {
	for _, n := range s.Nodes {
		if !n.Reachable && s.heirOf(n) == "" && !s.mayBeGivenUp(n) {
			labels = append(labels, n.Label())
		}
	}
	return labels
}

func (s *Report) clusterProblems() (all []Problem) {
	if s.Restoring != "" {
		all = append(all, s.restoreProblem())
	}
	switch {
	case s.ClusterID == "" && len(s.Shards) == 0:
		all = append(all, Problem{Code: NotFormed, What: "not formed yet", Hint: "form the cluster with: kvctl cluster init"})
	case len(s.Shards) == 0:
		all = append(all, Problem{Code: NoShards, What: "it has no shards", Hint: "wait for the cluster to form, or run kvctl cluster init again if it was interrupted"})
	}
	return all
}

// wayOut is how every key gets all its copies again after a replica was lost for good.
func (s *Report) wayOut() string {
	if s.outvoted() {
		return s.unlessPartitioned(saveTheRest)
	}
	return "the replicas of a node that is unreachable for --repair-after are replaced automatically if enough nodes remain; " +
		"to replace them now, run kvctl node replace ID (docs/operate/repair.md)"
}

// heirOf is the id of the node that answers at the address of one that does not;
// empty if there is none.
func (s *Report) heirOf(gone Node) string {
	for _, n := range s.Nodes {
		if !gone.Reachable && n.Reachable && n.Address == gone.Address {
			return shardmap.NodeID(n.ID).Short()
		}
	}
	return ""
}
