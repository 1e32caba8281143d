package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/node/controller"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/locks"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has what the node says about itself and about the cluster.

// Phases of a node, as NodeStatus shows them.
const (
	phaseUninitialized = "uninitialized"
	phaseForming       = "forming"
	phaseServing       = controller.PhaseServing
	phaseRemoved       = "removed"
	phaseStopping      = "stopping"
)

const (
	// stateQuarantined is shown of a replica that does not run because it cannot be
	// trusted, or is gone.
	stateQuarantined = controller.StateQuarantined
	// usageTimeout is how long a status waits for fresh figures of the disk, which may
	// hang.
	usageTimeout = 100 * time.Millisecond
)

func (n *Node) phase() string {
	switch {
	case n.stopping.Load():
		return phaseStopping
	case n.removed.Load():
		return phaseRemoved
	case n.maps.Map() != nil:
		return phaseServing
	case n.clusterID() != "" || n.dir.Plan() != nil:
		return phaseForming
	}
	return phaseUninitialized
}

// status is this node's own view.
func (n *Node) status() *adminv1.NodeStatusResponse {
	resp := &adminv1.NodeStatusResponse{
		Node: wire.NodeToProto(n.self), ClusterId: n.clusterID(), Version: n.deps.Version,
		MapEpoch: n.maps.Map().Epoch(), Phase: n.phase(), AdminAddress: n.admin.addr(), UptimeUs: n.uptimeMicros(),
		Links: n.links(), NewestLevel: uint32(n.newestLevel()),
		Identifies: n.identifies(), Refusals: n.access.Refusals(), Divergences: n.verifications.divergences(), SharedSettings: n.settings.Current().Shared(),
	}
	resp.RefusedScans, resp.RefusedWatches = n.kv.Refusals()
	resp.RefusedCommands = n.ports.refusals.Repeated()
	resp.Usage, resp.Restarted = n.usage(), n.restarted
	resp.ClockOffsetUs = n.clockCheck.Offset().Microseconds()
	resp.Backups = n.backups.Status()
	if n.security != nil {
		resp.Certificate = n.certificate()
	}
	if store := n.store.Load(); store != nil {
		db := store.Databases(usageTimeout)
		for _, g := range store.Groups() {
			rec := g.Record()
			r := n.replicaStatus(g.Status(), rec, g.Locks().Stats())
			if bytes, known := db.Sizes.Of(rec); known {
				r.DataBytes = &bytes
			}
			r.Indexing = g.Indexing()
			resp.Replicas = append(resp.Replicas, r)
		}
		addHistoryStatus(resp, store)
		gone := store.Quarantined()
		if lacking := n.lacking.Load(); lacking != nil {
			gone = append(gone, *lacking...)
		}
		for _, q := range gone {
			resp.Replicas = append(resp.Replicas, &adminv1.ReplicaStatus{
				Shard: uint64(q.Shard), Replica: uint64(q.Replica), NodeId: string(n.self.ID),
				State: stateQuarantined, Problem: q.Reason, Diverged: q.Diverged(),
			})
		}
		resp.StoredLevel, resp.Flow = uint32(store.Level()), flowStatus(store.Flow())
		resp.SetAside = recovery.SetAsideStatus(store.Archive())
		resp.Disk = diskUsage(store.Disk(), n.dir.StoreDir())
		resp.Disk.LogBytes, resp.Disk.StateBytes, resp.Disk.IndexBytes = db.LogBytes(), db.StateBytes(), db.IndexBytes
	}
	for _, m := range n.gossip.Members() {
		resp.Members = append(resp.Members, &adminv1.GossipMember{
			NodeId: string(m.ID), Name: m.Name, Address: m.Address, Alive: true,
		})
	}
	return resp
}

func (n *Node) certificate() *adminv1.Certificate {
	set, now := n.security.Set(), n.now()
	c := &adminv1.Certificate{Holder: set.Holder.String(), ExpiresUs: set.Ends().NotAfter.UnixMicro(), Renew: set.Renew(now)}
	c.Problem = n.security.Problem(now)
	if first := set.Ends(); !first.Equal(set.Own.Leaf) {
		c.ExpiringCa = first.Subject.String()
	}
	if err := n.security.ReloadError(); err != nil {
		c.ReloadError = err.Error()
	}
	if n.cfg.CertsOptional {
		return c // it gossips in plain
	}
	for _, key := range set.GossipKeys {
		c.GossipKeys = append(c.GossipKeys, certs.Fingerprint(key))
	}
	return c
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

// now is the time by this node's clock.
func (n *Node) now() time.Time { return time.UnixMicro(int64(n.deps.Clock.WallMicros())) }

// diskUsage is what is known of the disk without asking it.
func diskUsage(d raftstore.Disk, dir string) *adminv1.DiskUsage {
	u := &adminv1.DiskUsage{SpaceLevel: d.Space.Level.String(), Dir: dir, Hangs: d.LogStalled,
		WaitsOutStall: d.WaitsOutStall, KeepsServing: d.LogStalled && d.MutedReplicas == 0, SyncUs: uint64(d.SyncTime.Microseconds())}
	if d.Space.Known {
		u.FreeBytes, u.TotalBytes, u.LowBytes = proto.Uint64(d.Space.Free), d.Space.Total, d.Space.LowAt
	}
	if inodes := d.Space.Inodes; inodes.Known {
		u.FreeInodes, u.LowInodes, u.LacksInodes = proto.Uint64(inodes.Free), inodes.LowAt, inodes.Level > diskspace.OK
	}
	return u
}

func (n *Node) replicaStatus(st raftstore.Status, rec shardmap.Record, held locks.Stats) *adminv1.ReplicaStatus {
	r := &adminv1.ReplicaStatus{
		Shard: uint64(st.Shard), Replica: uint64(st.Replica), NodeId: string(n.self.ID), State: st.State,
		Term: st.Term, FirstIndex: st.FirstIndex, LastIndex: st.LastIndex, Commit: st.Commit, Applied: st.Applied,
		LeaderNode: string(st.Leader), Ready: st.Ready, NoQuorumUs: uint64(st.NoQuorumFor.Microseconds()),
		QueuedWrites: uint64(st.QueuedWrites), QueuedBytes: uint64(st.QueuedBytes),
		RequestRecords: uint64(st.Requests.Records), RequestClients: uint64(st.Requests.Clients), Problem: st.Problem,
		ArcEpoch: rec.ArcEpoch, MemberEpoch: rec.MemberEpoch, Served: st.Served, Locks: lockStatus(held),
		CaughtUp: proto.Bool(st.CaughtUp), ReceivingSnapshot: st.Receiving,
	}
	if st.LogBytes >= 0 {
		r.LogBytes = proto.Uint64(uint64(st.LogBytes))
	}
	return r
}

func lockStatus(held locks.Stats) *adminv1.LockStatus {
	if held.Intents == 0 && held.Records == 0 {
		return nil
	}
	s := &adminv1.LockStatus{LockedKeys: uint64(held.Keys), OpenTransactions: uint64(held.Records)}
	if oldest := held.Oldest; held.Intents > 0 {
		s.Oldest = &adminv1.OldestLock{AgeUs: uint64(max(0, oldest.Age.Microseconds())), HomeSlot: uint32(oldest.Home), HomeShard: uint64(oldest.HomeShard)}
	}
	return s
}

func (n *Node) uptimeMicros() uint64 {
	return uint64(max(0, (n.deps.Clock.Mono() - n.startedAt).Microseconds()))
}

// clusterStatus asks all nodes known, by registry or gossip, and merges what they
// say with this node's map.
func (n *Node) clusterStatus(ctx context.Context) *adminv1.ClusterStatusResponse {
	m := n.maps.Map()
	alive := make(map[shardmap.NodeID]bool)
	nodes := slices.Clone(m.Nodes())
	for _, member := range n.gossip.Members() {
		alive[member.ID] = true
		if _, registered := m.Node(member.ID); !registered {
			nodes = append(nodes, member.Node)
		}
	}
	if !slices.ContainsFunc(nodes, func(k shardmap.Node) bool { return k.ID == n.self.ID }) {
		nodes = append(nodes, n.self)
	}
	slices.SortFunc(nodes, func(a, b shardmap.Node) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	answers := n.askAll(ctx, nodes)
	var own *adminv1.Certificate
	if n.security != nil {
		own = n.certificate()
	}
	resp := combineAnswers(m, nodes, alive, answers, own)
	resp.ClusterId = n.clusterID()
	return resp
}

// combineAnswers builds the status of a cluster from one answer per node, in time that is linear in
// the nodes and replicas. own is the certificate of the node that has asked.
func combineAnswers(m *shardmap.Map, nodes []shardmap.Node, alive map[shardmap.NodeID]bool, answers []nodeAnswer,
	own *adminv1.Certificate) *adminv1.ClusterStatusResponse {
	resp := &adminv1.ClusterStatusResponse{
		MapEpoch: m.Epoch(), ReplicationFactor: uint32(m.ReplicationFactor()), Level: uint32(m.Level()), Restoring: m.Restoring(),
		Shards: summariseShards(m.Records(), answers), Backups: views.MergeBackups(answers...),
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

func summarise(m *shardmap.Map, node shardmap.Node, alive, named bool, answer nodeAnswer) *adminv1.NodeSummary {
	answered := answer.NodeStatusResponse != nil
	s := &adminv1.NodeSummary{
		Node: wire.NodeToProto(node), Reachable: answered, Alive: alive || answered,
		Unreachable: answer.problem, UnreachableReason: answer.reason, Refused: answer.refused,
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
		s.SetAside = answer.GetSetAside()
		s.History = answer.GetHistory()
		s.Usage, s.Restarted = answer.GetUsage(), answer.GetRestarted()
		for _, r := range answer.GetReplicas() {
			if r.GetState() == stateQuarantined {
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
	}
	entry, registered := m.Node(node.ID)
	switch {
	case m == nil && answer.GetPhase() == phaseUninitialized:
		s.Note = "has not joined a cluster yet: create one with kvctl cluster init"
	case m == nil && answered:
		s.Note = "the cluster is forming"
	case !answered:
		s.Note = "does not answer"
	case !registered:
		s.Note = "is not a member of this cluster: start it with --join to add it; if it was removed, give it a new data directory, and keep the old one if a shard was recovered without it"
	case answer.GetPhase() == phaseStopping:
		s.Note = "is stopping"
	case entry.Draining && named:
		s.Note = "is draining: its replicas are moving to other nodes"
	case entry.Draining && len(s.SetAside) > 0:
		s.Note = "is drained, but has set-aside replicas: see kvctl shard set-aside list"
	case entry.Draining:
		s.Note = "is drained: remove it with kvctl node remove, or return it to service with kvctl node drain --cancel"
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
func summariseShards(records []shardmap.Record, answers []nodeAnswer) (shards []*adminv1.ShardSummary) {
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

// abridge removes the parts of a node's status that grow with the cluster.
func abridge(status *adminv1.NodeStatusResponse) {
	links := len(status.Links)
	status.Members, status.Links = nil, slices.DeleteFunc(status.Links, (*adminv1.PeerLink).GetUp)
	status.OmittedLinks = uint32(links - len(status.Links))
}

func (n *Node) links() []*adminv1.PeerLink {
	var links []*adminv1.PeerLink
	for _, l := range n.network.Links() {
		link := &adminv1.PeerLink{NodeId: string(l.Node), Up: l.Up}
		if !l.Up {
			link.DownUs = uint64(max(0, time.Since(l.Since).Microseconds()))
		}
		if l.Err != nil {
			link.Cause, link.Reason = l.Err.Error(), transport.ReasonOf(l.Err)
		}
		links = append(links, link)
	}
	return links
}

// nodeAnswer is what a node says about itself, or why it did not answer.
type nodeAnswer struct {
	*adminv1.NodeStatusResponse // nil when it did not answer
	problem                     string
	reason                      adminv1.LinkReason
	refused                     bool
}

// askAll returns the nodes' own views in order.
func (n *Node) askAll(ctx context.Context, nodes []shardmap.Node) []nodeAnswer {
	return fanout.Map(fanout.Bounded, nodes, func(node shardmap.Node) nodeAnswer { return n.askNode(ctx, node.ID) })
}

// askNode asks a node about itself.
func (n *Node) askNode(ctx context.Context, id shardmap.NodeID) nodeAnswer {
	if id == n.self.ID {
		return nodeAnswer{NodeStatusResponse: n.status()}
	}
	answer, err := n.pool.Admin(id, statusTimeout, wire.Unsent).NodeStatus(ctx, &adminv1.NodeStatusRequest{Brief: true})
	if err != nil {
		err = cmp.Or(n.pool.Failure(id), err)
		v := nodeAnswer{problem: err.Error(), reason: transport.ReasonOf(err), refused: platform.IsRefused(err)}
		if v.reason == adminv1.LinkReason_LINK_REASON_NO_ANSWER {
			v.problem = "no response within " + statusTimeout.String()
		}
		return v
	}
	other, cluster := shardmap.NodeID(answer.GetNode().GetId()), answer.GetClusterId()
	switch {
	case other == id:
		return nodeAnswer{NodeStatusResponse: answer}
	case cluster == "":
		return nodeAnswer{reason: adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER,
			problem: fmt.Sprintf("its address is now used by node %s, which has not joined a cluster", other.Short())}
	case cluster != n.clusterID():
		return nodeAnswer{reason: adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER,
			problem: fmt.Sprintf("its address is now used by node %s of another cluster, %s", other.Short(), cluster)}
	}
	return nodeAnswer{reason: adminv1.LinkReason_LINK_REASON_OTHER_NODE,
		problem: fmt.Sprintf("its address is now used by node %s", other.Short())}
}

func flowStatus(f raftstore.Flow) *adminv1.FlowStatus {
	if len(f.SlowedBy)+len(f.Exempt)+len(f.Backlogs) == 0 {
		return nil
	}
	ids := func(nodes []shardmap.NodeID) (all []string) {
		for _, id := range nodes {
			all = append(all, string(id))
		}
		return all
	}
	status := &adminv1.FlowStatus{SlowedBy: ids(f.SlowedBy), Exempt: ids(f.Exempt)}
	for _, b := range f.Backlogs {
		status.Backlogs = append(status.Backlogs, &adminv1.FollowerBacklog{NodeId: string(b.Node), MissingBytes: b.Missing, UnappliedBytes: b.Unapplied})
	}
	return status
}
