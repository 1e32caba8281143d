package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Diagnose builds the report for a status response that was received at now. Nodes are
// ordered by name, and shards by slot range.
func Diagnose(answer *adminv1.ClusterStatusResponse, now time.Time) *Report {
	status := &Report{
		Restoring: answer.GetRestoring(), Level: answer.GetLevel(),
		ClusterID: answer.GetClusterId(), MapEpoch: answer.GetMapEpoch(), Factor: answer.GetReplicationFactor(),
		Nodes: []Node{}, Shards: []Shard{}, Leaders: []Leader{}, Problems: []Problem{}, Warnings: []Problem{},
	}
	byID := RefsByID(answer.GetNodes())
	flows := flowsByNode(answer.GetNodes())
	for _, n := range answer.GetNodes() {
		status.Upgrading = status.Upgrading || n.GetNewestLevel() > max(answer.GetLevel(), shardmap.FirstLevel)
		status.Nodes = append(status.Nodes, Node{
			NodeRef: byID[n.GetNode().GetId()], GossipAddress: n.GetNode().GetGossipAddress(), Zone: n.GetNode().GetZone(),
			draining: n.GetNode().GetDraining(), Reachable: n.GetReachable(), Alive: n.GetAlive(), Version: n.GetVersion(), MapEpoch: n.GetMapEpoch(),
			Replicas: n.GetReplicas(), Leaders: n.GetLeaders(), Note: n.GetNote(), CordonedUntil: cordonOf(n.GetNode()),
			Phase: n.GetPhase(), AdminAddress: n.GetAdminAddress(), Uptime: seconds(n.GetUptimeUs()),
			LogBytes: n.GetDisk().GetLogBytes(), StateBytes: n.GetDisk().GetStateBytes(), Disk: DiskOf(n.GetDisk()),
			Unreachable: n.GetUnreachable(), reason: n.GetUnreachableReason(), Links: n.GetLinksUp(), Broken: BrokenLinks(n.GetLinksDown(), byID),
			refused: n.GetRefused(), Settings: n.GetSharedSettings(), certificate: n.GetCertificate(), SetAside: setAsideOf(n.GetSetAside()),
			ClockOffset:  float64(n.GetClockOffsetUs()) / 1e6,
			refusedScans: n.GetRefusedScans(), refusedWatches: n.GetRefusedWatches(), refusedCommands: n.GetRefusedCommands(),
			flow: flows[n.GetNode().GetId()], History: NodeHistoryOf(n.GetHistory()),
			Slow: n.GetPace().GetSlowCause(), Lateness: seconds(n.GetPace().GetLatenessUs()), Impaired: impairedLinks(n.GetLinksImpaired(), byID),
			RoundTrip: seconds(n.GetPace().GetRoundTripUs()), LinkFailures: n.GetPace().GetLinkFailures(),
		})
	}
	for _, s := range answer.GetShards() {
		shard := shardOf(s, byID, now)
		status.Shards = append(status.Shards, shard)
		if shard.Leader != nil {
			status.Leaders = append(status.Leaders, Leader{Shard: shard.ID, NodeRef: *shard.Leader})
		}
	}
	slices.SortFunc(status.Nodes, func(x, y Node) int {
		return cmp.Or(cmp.Compare(len(x.Name), len(y.Name)), cmp.Compare(x.Name, y.Name), cmp.Compare(x.ID, y.ID))
	})
	slices.SortFunc(status.Shards, func(x, y Shard) int { return cmp.Compare(x.From, y.From) })
	slices.SortFunc(status.Leaders, func(x, y Leader) int { return cmp.Compare(x.Shard, y.Shard) })
	status.Backups = status.backupsOf(answer.GetBackups())
	if answer.GetStandby() != nil {
		status.Standby = StandbyOf(answer.GetStandby())
	}
	status.History = status.summarizeHistory()
	for _, job := range answer.GetDeleteJobs() {
		status.DeleteJobs = append(status.DeleteJobs, DeleteJobOf(job))
	}
	if answer.GetReshard() != nil {
		status.Reshard = ReshardOf(answer.GetReshard())
		status.excuseMerges(answer.GetReshard().GetMergingShard())
	}
	status.SharedRestore = SharedRestoreOf(answer.GetSharedRestore())
	status.LastSplit = lastSplitOf(answer.GetLastSplit())
	status.quotas = answer.GetQuotas()
	status.Eviction = evictionOf(status.quotas)
	status.markLagging()
	for _, p := range status.findProblems() {
		if p.Severity = p.Code.Severity(); p.Severity == Warning {
			status.Warnings = append(status.Warnings, p)
		} else {
			status.Problems = append(status.Problems, p)
		}
	}
	status.Healthy = len(status.Problems) == 0
	return status
}

// RefOf returns the reference to a node.
func RefOf(n *kvv1.NodeInfo) NodeRef {
	return NodeRef{Name: n.GetName(), ID: n.GetId(), Address: n.GetAddress()}
}

// RefsByID names the nodes by id.
func RefsByID(nodes []*adminv1.NodeSummary) map[string]NodeRef {
	byID, named := map[string]NodeRef{}, map[string]int{}
	for _, n := range nodes {
		named[n.GetNode().GetName()]++
	}
	for _, n := range nodes {
		ref := RefOf(n.GetNode())
		if named[ref.Name] > 1 {
			ref.label = fmt.Sprintf("%s (%s)", ref.Name, shardmap.NodeID(ref.ID).Short())
		}
		byID[ref.ID] = ref
	}
	return byID
}

func shardOf(s *adminv1.ShardSummary, byID map[string]NodeRef, now time.Time) Shard {
	record := s.GetRecord()
	shard := Shard{
		ID: record.GetShard(), System: record.GetShard() == uint64(shardmap.SystemShard),
		From: record.GetArc().GetFrom(), To: record.GetArc().GetTo(),
		ArcEpoch: record.GetArcEpoch(), MemberEpoch: record.GetMemberEpoch(),
		Ready: s.GetReady(), Term: s.GetTerm(), Applied: s.GetApplied(),
		NoQuorum: seconds(s.GetNoQuorumUs()), Replicas: []Replica{}, Locks: locksOf(s.GetReplicas()), divergence: s.GetDivergence(),
		HistoryReach: reachOf(s.GetReplicas()...),
	}
	for _, r := range s.GetReplicas() {
		if r.GetArcEpoch() == shard.ArcEpoch {
			shard.dataBytes = max(shard.dataBytes, r.GetDataBytes())
		}
		if r.GetDiverged() {
			shard.diverged = append(shard.diverged, r.GetNodeId())
		}
	}
	if s.GetNoQuorumUs() > 0 {
		since := now.Add(-time.Duration(s.GetNoQuorumUs()) * time.Microsecond).UTC().Round(time.Millisecond)
		shard.Since = &since
	}
	if id := s.GetLeaderNode(); id != "" {
		leader := byID[id]
		leader.ID = id // also of a leader that is not in the registry
		shard.Leader = &leader
	}
	for _, r := range record.GetReplicas() {
		replica := Replica{ID: r.GetId(), NodeID: r.GetNodeId(), Node: byID[r.GetNodeId()].Name, label: byID[r.GetNodeId()].label, Role: roleName(r.GetRole())}
		for _, told := range s.GetReplicas() {
			if told.GetReplica() == r.GetId() && told.GetNodeId() == r.GetNodeId() {
				replica.Update(told)
				shard.Commit = max(shard.Commit, replica.Commit)
			}
		}
		shard.Replicas = append(shard.Replicas, replica)
	}
	return shard
}

// Update copies what the replica's node reports about it.
func (r *Replica) Update(told *adminv1.ReplicaStatus) {
	r.State, r.Term, r.Applied, r.Commit = told.GetState(), told.GetTerm(), told.GetApplied(), told.GetCommit()
	r.FirstIndex, r.LastIndex, r.LogBytes = told.GetFirstIndex(), told.GetLastIndex(), told.LogBytes
	r.Ready = told.GetReady() || told.GetState() == "follower" && told.GetLeaderNode() != ""
	r.Queued, r.QueuedSize = told.GetQueuedWrites(), told.GetQueuedBytes()
	r.Requests, r.Clients, r.Problem = told.GetRequestRecords(), told.GetRequestClients(), told.GetProblem()
	r.progress, r.Indexing = progressOf(told), told.GetIndexing()
	r.HistoryReach = reachOf(told)
}

func roleName(role kvv1.Role) string {
	switch role {
	case kvv1.Role_ROLE_VOTER:
		return roleVoter
	case kvv1.Role_ROLE_LEARNER:
		return "learner"
	}
	return role.String()
}

func seconds(micros uint64) float64 { return (time.Duration(micros) * time.Microsecond).Seconds() }
