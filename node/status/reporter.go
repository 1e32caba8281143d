package status

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/security"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/jobs/verification"
	"github.com/ringfort/ringfort/node/limits/quotas"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers/portmux"
	"github.com/ringfort/ringfort/node/ports"
	"github.com/ringfort/ringfort/node/status/clockcheck"
	"github.com/ringfort/ringfort/node/status/serving"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/raftstore/views/census"
	"github.com/ringfort/ringfort/shardmap"
)

// usageTimeout is how long a status waits for fresh figures of the disk, which may hang.
const usageTimeout = 100 * time.Millisecond

// Sources are the facts and the components that a Reporter describes.
type Sources struct {
	Self         shardmap.Node
	Config       *config.Config
	Version      string
	NewestLevel  int            // the highest cluster version that this node supports
	AdminAddress string         // empty without an admin listener
	StartedAt    time.Duration  // by Clock.Mono
	Restarted    bool           // the node was a member of a cluster when it started
	Memory       uint64         // what the process may use, or 0
	CPUQuota     func() float64 // in cores, or 0

	Dir           *identity.Dir
	Settings      *settings.Live
	Maps          *maps.Holder
	Agent         *membership.Agent
	Replicas      *replicas.Local
	Store         *raftstore.Store
	KV            *kvserver.Server
	Gate          *access.Gate
	Guard         *auth.Guard
	Security      *security.Guard // nil without TLS
	Network       *transport.Network
	Mux           *portmux.Mux
	Ports         *ports.Ports
	Controller    *controller.Controller
	Backups       *backupjob.Job
	Standby       func() *adminv1.StandbyStatus
	SharedRestore func() *adminv1.SharedRestore
	DeleteJobs    func() []*adminv1.DeleteJob
	Quotas        *quotas.Service
	Namespaces    func() []census.Namespace
	Verifications *verification.Results
	BusyCores     func() float64
	Pace          *slownode.Meter
	SlowNodes     *slownode.Board
	Verdict       func() serving.Verdict

	GossipAnswered func() time.Time // when a member has last answered over UDP

	Lacking func() []raftstore.Quarantined
	Members func() []gossip.Member                    // the live nodes
	Usage   func() (cpu time.Duration, memory uint64) // nil if they are unknown
	Now     func() time.Time
	Clock   clock.Clock
	Logger  *slog.Logger
}

// Reporter describes this node.
type Reporter struct {
	o          Sources
	clockCheck clockcheck.Checker
}

// NewReporter returns a reporter. The caller runs CheckClock.
func NewReporter(sources Sources) *Reporter { return &Reporter{o: sources} }

// NodeStatus implements adminv1.AdminServer. It answers from memory.
func (rep *Reporter) NodeStatus(ctx context.Context, req *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	status := rep.Status()
	if !access.From(ctx).IsNode() {
		status.Refusals = nil // they name keys
	}
	if req.GetBrief() {
		abridge(status)
	}
	return status, nil
}

// Status is this node's own view.
func (rep *Reporter) Status() *adminv1.NodeStatusResponse {
	resp := &adminv1.NodeStatusResponse{
		Node: wire.NodeToProto(rep.o.Self), ClusterId: rep.o.Dir.ClusterID(), Version: rep.o.Version,
		MapEpoch: rep.o.Maps.Map().Epoch(), Phase: rep.o.Agent.Phase(), AdminAddress: rep.o.AdminAddress, UptimeUs: rep.uptimeMicros(),
		Links: rep.links(), NewestLevel: uint32(rep.o.NewestLevel),
		Identifies: rep.o.Config.Identifies(), Refusals: rep.o.Gate.Refusals(), Divergences: rep.o.Verifications.Divergences(),
		SharedSettings: rep.o.Settings.Current().Shared(rep.o.Maps.Map().Level()),
	}
	resp.RefusedScans, resp.RefusedWatches = rep.o.KV.Refusals()
	resp.RefusedCommands = rep.o.Ports.Refusals().Repeated()
	resp.Usage, resp.Restarted = rep.usage(), rep.o.Restarted
	resp.Pace = rep.pace(resp.Links)
	resp.LastSplit = rep.o.Controller.LastSplit()
	resp.ClockOffsetUs = rep.clockCheck.Offset().Microseconds()
	resp.Backups, resp.DeleteJobs, resp.Standby = rep.o.Backups.Status(), rep.o.DeleteJobs(), rep.o.Standby()
	resp.SharedRestore = rep.o.SharedRestore()
	resp.Quotas = rep.quotaSummary()
	resp.Reshard = rep.o.Controller.RunningReshard()
	if rep.o.Security != nil {
		resp.Certificate = rep.certificate()
	}
	store := rep.o.Store
	db := store.Databases(usageTimeout)
	for _, g := range store.Groups() {
		rec := g.Record()
		r := rep.replicaStatus(g.Status(), rec, g.Locks().Stats())
		if bytes, known := db.Sizes.Of(rec); known {
			r.DataBytes = &bytes
		}
		r.Indexing = g.Indexing()
		resp.Replicas = append(resp.Replicas, r)
	}
	addHistoryStatus(resp, store)
	for _, q := range append(store.Quarantined(), rep.o.Lacking()...) {
		resp.Replicas = append(resp.Replicas, &adminv1.ReplicaStatus{
			Shard: uint64(q.Shard), Replica: uint64(q.Replica), NodeId: string(rep.o.Self.ID),
			State: controller.StateQuarantined, Problem: q.Reason, Diverged: q.Diverged(),
		})
	}
	resp.StoredLevel, resp.Flow = uint32(store.Engine().ClusterVersion()), flowStatus(store.Flow())
	resp.SetAside = recovery.SetAsideStatus(store.Archive())
	resp.Disk = diskUsage(store.Disk(), rep.o.Dir.StoreDir())
	resp.Disk.LogBytes, resp.Disk.StateBytes, resp.Disk.IndexBytes = db.LogBytes(), db.StateBytes(), db.IndexBytes
	for _, m := range rep.o.Members() {
		resp.Members = append(resp.Members, &adminv1.GossipMember{
			NodeId: string(m.ID), Name: m.Name, Address: m.Address, Alive: true,
		})
	}
	return resp
}

func (rep *Reporter) pace(links []*adminv1.PeerLink) *adminv1.NodePace {
	p := rep.o.Pace.Pace()
	pace := &adminv1.NodePace{
		LatenessUs: uint64(p.Lateness.Microseconds()), SyncUs: uint64(p.Sync.Microseconds()),
		SlowCause: string(rep.slowCause()), Mark: rep.o.SlowNodes.Held(),
	}
	for _, l := range links {
		pace.LinkFailures += l.GetFailures()
		if l.GetUp() {
			pace.RoundTripUs = max(pace.RoundTripUs, l.GetRoundTripUs())
		}
	}
	return pace
}

// slowCause returns why this node is marked as slow. A stalled disk is reported as such instead.
func (rep *Reporter) slowCause() slownode.Cause {
	cause := rep.o.SlowNodes.Cause(rep.o.Self.ID)
	if cause != "" && rep.o.Store.Disk().LogStalled {
		return ""
	}
	return cause
}

// abridge removes the parts of a node's status that grow with the cluster.
func abridge(status *adminv1.NodeStatusResponse) {
	links := len(status.Links)
	status.Members, status.Links = nil, slices.DeleteFunc(status.Links, flawless)
	status.OmittedLinks = uint32(links - len(status.Links))
}

func (rep *Reporter) certificate() *adminv1.Certificate {
	set, now := rep.o.Security.Set(), rep.o.Now()
	c := &adminv1.Certificate{Holder: set.Holder.String(), ExpiresUs: set.Ends().NotAfter.UnixMicro(), Renew: set.Renew(now)}
	c.Problem = rep.o.Security.Problem(now)
	if first := set.Ends(); !first.Equal(set.Own.Leaf) {
		c.ExpiringCa = first.Subject.String()
	}
	if err := rep.o.Security.ReloadError(); err != nil {
		c.ReloadError = err.Error()
	}
	if rep.o.Config.CertsOptional {
		return c // it gossips in plain
	}
	for _, key := range set.GossipKeys {
		c.GossipKeys = append(c.GossipKeys, certs.Fingerprint(key))
	}
	return c
}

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

func (rep *Reporter) replicaStatus(st group.Status, rec shardmap.Record, held locks.Stats) *adminv1.ReplicaStatus {
	r := &adminv1.ReplicaStatus{
		Shard: uint64(st.Shard), Replica: uint64(st.Replica), NodeId: string(rep.o.Self.ID), State: st.State,
		Term: st.Term, FirstIndex: st.FirstIndex, LastIndex: st.LastIndex, Commit: st.Commit, Applied: st.Applied,
		LeaderNode: string(st.Leader), Ready: st.Ready, NoQuorumUs: uint64(st.NoQuorumFor.Microseconds()),
		QueuedWrites: uint64(st.QueuedWrites), QueuedBytes: uint64(st.QueuedBytes),
		RequestRecords: uint64(st.Requests.Records), RequestClients: uint64(st.Requests.Clients), Problem: st.Problem,
		ArcEpoch: rec.ArcEpoch, MemberEpoch: rec.MemberEpoch, Served: st.Served, Locks: lockStatus(held),
		CaughtUp: proto.Bool(st.CaughtUp), ReceivingSnapshot: st.Receiving,
		Written: proto.Uint64(st.Written), EphemeralPercent: uint32(st.EphemeralPercent), RequestsPercent: uint32(st.RequestsPercent),
		ApplyingUs: uint64(st.ApplyTime.Microseconds()),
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

// addHistoryStatus completes a status that lists the running replicas.
func addHistoryStatus(status *adminv1.NodeStatusResponse, store *raftstore.Store) {
	h := store.Keeper().Status()
	status.History = &adminv1.HistoryStatus{
		KeepUs: uint64(h.Limits.Keep.Microseconds()), Bytes: uint64(h.Bytes), LimitBytes: uint64(h.Limits.Bytes),
		LimitedBy: string(h.LimitedBy), Fetching: uint32(store.Keeper().Backfill().Stats().Fetching),
	}
	if h.Problem != nil {
		status.History.Problem = h.Problem.Error()
	}
	for _, r := range status.Replicas {
		if reach, known := h.Reach[shardmap.ShardID(r.Shard)]; known {
			r.HistoryUs = proto.Uint64(uint64(reach.Microseconds()))
		}
	}
}

// CheckClock uses confirmations without questions, which nodes of all releases answer with their time.
func (rep *Reporter) CheckClock(ctx context.Context) {
	rep.clockCheck.Run(ctx, clockcheck.Options{
		Self: rep.o.Self.ID, Clock: rep.o.Clock, Logger: rep.o.Logger,
		Members: func() []shardmap.Node { return rep.o.Maps.Map().Nodes() },
		Ask: func(peer shardmap.NodeID, timeout time.Duration, done func(uint64)) {
			rep.o.Network.Confirm(peer, nil, timeout, func(c transport.Confirmation, _ error) { done(c.WallMicros) })
		},
	})
}
