package views

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// View is the status of a cluster as one node sees it.
type View struct {
	Observer string // the ID of that node; may be empty if it reaches all others
	Status   *adminv1.ClusterStatusResponse
}

// HasGaps reports whether the observer could not reach some node.
func (v View) HasGaps() bool { return len(unreachable(v.Status)) > 0 }

func unreachable(status *adminv1.ClusterStatusResponse) []*adminv1.NodeSummary {
	return slices.DeleteFunc(slices.Clone(status.GetNodes()), (*adminv1.NodeSummary).GetReachable)
}

func idOf(n *adminv1.NodeSummary) string { return n.GetNode().GetId() }

// find returns the summary of a node, or nil.
func find(status *adminv1.ClusterStatusResponse, id string) *adminv1.NodeSummary {
	for _, n := range status.GetNodes() {
		if idOf(n) == id {
			return n
		}
	}
	return nil
}

// merge combines views of one cluster without modifying them. The shards are those of the newest
// map. Each node and replica is described by a view that has reached it (VW1).
func merge(views []View) *adminv1.ClusterStatusResponse {
	if len(views) == 1 {
		return views[0].Status
	}
	views = slices.Clone(views)
	slices.SortStableFunc(views, func(a, b View) int { return cmp.Compare(b.Status.GetMapEpoch(), a.Status.GetMapEpoch()) })
	merged := proto.CloneOf(views[0].Status)
	for _, v := range views[1:] {
		addNodes(merged, v.Status)
		addReplicas(merged, v.Status)
		merged.Backups = MergeBackups(merged, v.Status)
		merged.Standby = MergeStandby(merged, v.Status)
		merged.SharedRestore = MergeSharedRestores(merged, v.Status)
		merged.Reshard = MergeReshards(merged, v.Status)
		merged.DeleteJobs = MergeDeleteJobs(merged, v.Status)
		merged.Quotas = MergeQuotas(merged, v.Status)
		merged.LastSplit = MergeLastSplits(merged, v.Status)
	}
	for _, v := range views {
		addFailedRequests(merged, v)
	}
	return merged
}

func addNodes(merged, other *adminv1.ClusterStatusResponse) {
	for _, n := range other.GetNodes() {
		switch known := find(merged, idOf(n)); {
		case known == nil && n.GetReachable():
			stranger := proto.CloneOf(n)
			if other.GetMapEpoch() < merged.GetMapEpoch() {
				stranger.Note = "is not a member of this cluster according to the newest shard map"
			}
			merged.Nodes = append(merged.Nodes, stranger)
		case known == nil, known.GetReachable():
		case n.GetReachable():
			proto.Reset(known)
			proto.Merge(known, n)
		default:
			known.Alive = known.GetAlive() || n.GetAlive()
			known.Refused = known.GetRefused() && n.GetRefused()
		}
	}
}

func addReplicas(merged, other *adminv1.ClusterStatusResponse) {
	shards := make(map[uint64]*adminv1.ShardSummary)
	for _, s := range merged.GetShards() {
		shards[s.GetRecord().GetShard()] = s
	}
	for _, s := range other.GetShards() {
		shard := shards[s.GetRecord().GetShard()]
		if shard == nil {
			continue
		}
		known := shard.GetReplicas()
		for _, r := range s.GetReplicas() {
			if !slices.ContainsFunc(known, func(k *adminv1.ReplicaStatus) bool { return k.GetNodeId() == r.GetNodeId() }) {
				shard.Replicas = append(shard.Replicas, proto.CloneOf(r))
			}
		}
		shard.Divergence = cmp.Or(shard.GetDivergence(), s.GetDivergence())
		if len(shard.GetReplicas()) > len(known) {
			Summarize(shard)
		}
	}
}

// addFailedRequests marks the links over which an observer could not reach a running node. The
// observer's transport takes many seconds to notice that packets are being dropped.
func addFailedRequests(merged *adminv1.ClusterStatusResponse, v View) {
	observer := find(merged, v.Observer)
	for _, n := range unreachable(v.Status) {
		if observer == nil || !find(merged, idOf(n)).GetReachable() {
			continue
		}
		link := linkDown(observer, idOf(n))
		if link == nil {
			link = &adminv1.PeerLink{NodeId: idOf(n)}
			observer.LinksDown, observer.LinksUp = append(observer.LinksDown, link), max(observer.GetLinksUp(), 1)-1
		}
		if link.GetCause() == "" {
			link.Cause, link.Reason = n.GetUnreachable(), n.GetUnreachableReason()
		}
		link.RequestFailed = true
	}
}

// linkDown returns the link from a node to another if it is down, and otherwise nil.
func linkDown(from *adminv1.NodeSummary, to string) *adminv1.PeerLink {
	for _, l := range from.GetLinksDown() {
		if l.GetNodeId() == to {
			return l
		}
	}
	return nil
}

// Summarize derives the state of a shard from that of its replicas. The leader is the replica that
// leads in the highest term.
func Summarize(s *adminv1.ShardSummary) {
	s.LeaderNode, s.Term, s.Ready, s.Applied, s.NoQuorumUs = "", 0, false, 0, 0
	for _, r := range s.GetReplicas() {
		s.Applied = max(s.Applied, r.GetApplied())
		s.NoQuorumUs = max(s.NoQuorumUs, r.GetNoQuorumUs())
		if r.GetState() == "leader" && (s.LeaderNode == "" || r.GetTerm() > s.Term) {
			s.LeaderNode, s.Term, s.Ready = r.GetNodeId(), r.GetTerm(), r.GetReady()
		}
	}
	if s.Ready {
		s.NoQuorumUs = 0 // a replica cut off from a healthy shard
	}
	if s.LeaderNode == "" {
		for _, r := range s.Replicas {
			s.Term = max(s.Term, r.GetTerm())
		}
	}
}

// MergeReshards returns the newest report of a running reshard, or nil. During a failover, two nodes
// may have one.
func MergeReshards[A interface {
	GetReshard() *adminv1.ReshardProgress
}](answers ...A) (newest *adminv1.ReshardProgress) {
	for _, a := range answers {
		if r := a.GetReshard(); r.GetTarget().GetId() > newest.GetTarget().GetId() {
			newest = r
		}
	}
	return newest
}

// MergeSharedRestores returns the newest report of an unfinished shared restore, or nil.
func MergeSharedRestores[A interface {
	GetSharedRestore() *adminv1.SharedRestore
}](answers ...A) (newest *adminv1.SharedRestore) {
	for _, a := range answers {
		if r := a.GetSharedRestore(); r.GetId() > newest.GetId() {
			newest = r
		}
	}
	return newest
}

// MergeDeleteJobs returns each job once. During a failover, two nodes may report it.
func MergeDeleteJobs[A interface{ GetDeleteJobs() []*adminv1.DeleteJob }](answers ...A) (merged []*adminv1.DeleteJob) {
	for _, a := range answers {
		for _, job := range a.GetDeleteJobs() {
			if !slices.ContainsFunc(merged, func(known *adminv1.DeleteJob) bool { return known.Id == job.Id }) {
				merged = append(merged, job)
			}
		}
	}
	return merged
}

// MergeLastSplits returns the latest split that one of the answers has, or nil.
func MergeLastSplits[A interface{ GetLastSplit() *adminv1.LastSplit }](answers ...A) (last *adminv1.LastSplit) {
	for _, a := range answers {
		if split := a.GetLastSplit(); split.GetUnixUs() > last.GetUnixUs() {
			last = split
		}
	}
	return last
}
