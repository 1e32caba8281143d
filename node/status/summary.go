package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// combineAnswers builds the status of a cluster from one answer per node, in time that is linear in
// the nodes and replicas. own is the certificate of the node that has asked.
func combineAnswers(m *shardmap.Map, nodes []shardmap.Node, alive map[shardmap.NodeID]bool, answers []peers.Status,
	own *adminv1.Certificate) *adminv1.ClusterStatusResponse {
	resp := &adminv1.ClusterStatusResponse{
		MapEpoch: m.Epoch(), ReplicationFactor: uint32(m.ReplicationFactor()), Level: uint32(m.Level()), Restoring: m.Restoring(),
		Shards: summariseShards(m.Records(), answers), Backups: views.MergeBackups(answers...), DeleteJobs: views.MergeDeleteJobs(answers...),
		Standby: views.MergeStandby(answers...), Reshard: views.MergeReshards(answers...),
		LastSplit: views.MergeLastSplits(answers...), SharedRestore: views.MergeSharedRestores(answers...),
		Quotas: views.MergeQuotas(answers...),
	}
	canRegister, named := false, make(map[shardmap.NodeID]bool)
	for i, rec := range m.Records() {
		canRegister = canRegister || rec.Shard == shardmap.SystemShard && resp.Shards[i].GetReady()
		for _, r := range rec.Replicas {
			named[r.Node] = true
		}
	}
	for i, node := range nodes {
		s := summarise(m, node, alive[node.ID], named[node.ID], answers[i])
		if _, member := m.Node(node.ID); !member && s.GetUnreachableReason() == adminv1.LinkReason_LINK_REASON_OTHER_NODE {
			continue // it was removed, and gossip has not noticed yet that it is gone
		}
		if s.GetReachable() && s.GetNote() == "" {
			s.Note = deaf(own, s.GetCertificate())
		}
		if m != nil && answers[i].GetClusterId() == "" && s.GetReachable() && !canRegister {
			s.Note = "is not a member of this cluster, and no node can join while shard 1 has no leader"
		}
		resp.Nodes = append(resp.Nodes, s)
	}
	return resp
}

func summarise(m *shardmap.Map, node shardmap.Node, alive, named bool, answer peers.Status) *adminv1.NodeSummary {
	answered := answer.NodeStatusResponse != nil
	s := &adminv1.NodeSummary{
		Node: wire.NodeToProto(node), Reachable: answered, Alive: alive || answered,
		Unreachable: answer.Problem, UnreachableReason: answer.Reason, Refused: answer.Refused,
	}
	if answered {
		s.Node, s.Version, s.MapEpoch = answer.GetNode(), answer.GetVersion(), answer.GetMapEpoch()
		s.Phase, s.AdminAddress = answer.GetPhase(), answer.GetAdminAddress()
		s.UptimeUs, s.Disk = answer.GetUptimeUs(), answer.GetDisk()
		s.NewestLevel, s.StoredLevel = answer.GetNewestLevel(), answer.GetStoredLevel()
		s.Certificate, s.SharedSettings = answer.GetCertificate(), answer.GetSharedSettings()
		s.RefusedScans, s.RefusedWatches = answer.GetRefusedScans(), answer.GetRefusedWatches()
		s.RefusedCommands = answer.GetRefusedCommands()
		s.ClockOffsetUs = answer.GetClockOffsetUs()
		s.Flow = answer.GetFlow()
		s.Pace = answer.GetPace()
		s.SetAside = answer.GetSetAside()
		s.History = answer.GetHistory()
		s.Usage, s.Restarted = answer.GetUsage(), answer.GetRestarted()
		for _, r := range answer.GetReplicas() {
			if r.GetState() == controller.StateQuarantined {
				s.Note = fmt.Sprintf("its replica of shard %d is quarantined: %s", r.GetShard(), r.GetProblem())
				continue
			}
			s.Replicas++
			if r.GetState() == "leader" {
				s.Leaders++
			}
		}
	}
	s.LinksUp = answer.GetOmittedLinks()
	for _, l := range answer.GetLinks() {
		if l.GetUp() {
			s.LinksUp++
		} else {
			s.LinksDown = append(s.LinksDown, l)
		}
		if l.GetUp() && !flawless(l) {
			s.LinksImpaired = append(s.LinksImpaired, l)
		}
	}
	entry, registered := m.Node(node.ID)
	switch {
	case m == nil && answer.GetPhase() == membership.PhaseUninitialized:
		s.Note = "has not joined a cluster yet: create one with kvctl cluster init"
	case m == nil && answered:
		s.Note = "the cluster is forming"
	case !answered:
		s.Note = "does not answer"
	case !registered:
		s.Note = "is not a member of this cluster: start it with --join to add it; if it was removed, give it a new data directory, and keep the old one if a shard was recovered without it"
	case answer.GetPhase() == membership.PhaseStopping:
		s.Note = "is stopping"
	case entry.Draining && named:
		s.Note = "is draining: its replicas are moving to other nodes"
	case entry.Draining && len(s.SetAside) > 0:
		s.Note = "is drained, but has set-aside replicas: see kvctl shard set-aside list"
	case entry.Draining:
		s.Note = "is drained: remove it with kvctl node remove, or return it to service with kvctl node drain --cancel"
	case s.Note == "" && s.GetPace().GetSlowCause() != "":
		s.Note = "is marked as slow (" + s.GetPace().GetSlowCause() + "), so leaders are kept off it"
	case s.Note == "" && s.GetCertificate().GetRenew():
		s.Note = fmt.Sprintf("its certificate or the CA expires on %s: renew with kvctl cert renew",
			time.UnixMicro(s.GetCertificate().GetExpiresUs()).UTC().Format(time.DateOnly))
	case !named && s.Note == "":
		s.Note = "has no replicas yet: kvctl cluster plan shows any planned moves"
	}
	if entry.Cordoned() {
		s.Node.CordonedUntilUs = entry.CordonedUntil
		until := time.UnixMicro(int64(entry.CordonedUntil)).UTC().Format(time.RFC3339)
		s.Note = strings.TrimSuffix("is cordoned until "+until+"; "+s.Note, "; ")
	}
	return s
}

// summariseShards collects what the nodes say about each shard.
func summariseShards(records []shardmap.Record, answers []peers.Status) (shards []*adminv1.ShardSummary) {
	byID := make(map[uint64]*adminv1.ShardSummary, len(records))
	for _, rec := range records {
		s := &adminv1.ShardSummary{Record: wire.RecordToProto(rec)}
		shards, byID[uint64(rec.Shard)] = append(shards, s), s
	}
	for _, answer := range answers {
		for _, v := range answer.GetDivergences() {
			if s := byID[v.GetShard()]; s != nil {
				s.Divergence = v
			}
		}
		for _, r := range answer.GetReplicas() {
			if s := byID[r.GetShard()]; s != nil {
				s.Replicas = append(s.Replicas, r)
			}
		}
	}
	for _, s := range shards {
		views.Summarize(s)
	}
	return shards
}

// deaf says that two nodes do not hear each other's gossip, for want of the other's key; empty
// if they do.
func deaf(own, other *adminv1.Certificate) string {
	ours, theirs := own.GetGossipKeys(), other.GetGossipKeys()
	switch {
	case len(ours) == 0 && len(theirs) == 0:
		return ""
	case len(ours) == 0 || len(theirs) == 0:
		return "gossip is encrypted on only one of this node and the queried node: start all nodes with --certs and without --certs-optional"
	case !slices.Contains(theirs, ours[0]), !slices.Contains(ours, theirs[0]):
		return fmt.Sprintf("its gossip key (%s) and the queried node's (%s) are not installed on both nodes: compare gossip.key", theirs[0], ours[0])
	}
	return ""
}
