package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore"
)

// Sources is where the figures come from. All are required and may be called at
// any time, also before the node has started: then they say false.
type Sources struct {
	Build version.Info
	Node  func() (NodeFacts, bool)
	KV    func() (*kvserver.Server, bool)
	Store func() (*raftstore.Store, bool)
}

// NodeFacts is what the node knows beside its parts.
type NodeFacts struct {
	Serving         bool
	UptimeSeconds   float64
	ClockOffset     float64 // in seconds
	MapEpoch        uint64
	MembersAlive    int     // seen by gossip, this node too
	MembersKnown    int     // of the registry and of gossip
	CordonedDown    int     // cordoned members that gossip does not see
	ReplicasWanted  int     // that the map names on this node
	ReplicasMissing int     // those of them that are gone
	MovesDue        int     // replicas that have to move, if this node decides
	MovesStuck      int     // those that no node can take
	BytesDue        uint64  // the data of those that have to move
	MovedBytes      uint64  // sent for moves that this node has decided
	CertExpires     float64 // seconds until then; NaN without TLS
	CertFailures    uint64  // changed files that could not be used
	AccessVersion   uint64  // of who may do what
	AccessRefused   uint64  // for want of a right, or would have been

	ReplicasDiverged   int     // quarantined here because their logs conflict with their leaders'
	ShardsInconsistent int     // whose replicas differ, if this node leads the system shard
	VerifiedAge        float64 // seconds since the least recent verification; NaN if unknown here

	Slow     slownode.Cause // why this node is marked as slow, if it is
	Lateness float64        // of its timers, in seconds

	Backups      *adminv1.BackupStatus
	BackupRanges BackupRanges
	Standby      *adminv1.StandbyStatus

	Links  []Link
	Ports  []PortConnections
	PubSub PubSub
	Users  []userlimit.Totals
	Quotas []Quota

	Namespaces []Namespace
}

// Registry holds all metrics of one node, of the process and of the Go runtime.
func Registry(from Sources) *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		newCatalog(from),
	)
	return r
}

// newCatalog has all sections, in the order of the documentation.
func newCatalog(from Sources) *catalog {
	b := &catalog{}
	addNode(b, from)
	addSlowNode(b, from)
	addLinks(b, from)
	addBackups(b, from)
	addBackupRanges(b, from)
	addStandby(b, from)
	addOperations(b, from)
	addServer(b, from)
	addPorts(b, from)
	addPubSub(b, from)
	addUsers(b, from)
	addQuotas(b, from)
	addNamespaces(b, from)
	addScans(b, from)
	addWatches(b, from)
	addLeases(b, from)
	addEphemeralKeys(b, from)
	addTransactions(b, from)
	addShards(b, from)
	addReplication(b, from)
	addFlow(b, from)
	addReads(b, from)
	addWatchdog(b, from)
	addSnapshots(b, from)
	addLog(b, from)
	addDisk(b, from)
	addKeyIndex(b, from)
	addHistory(b, from)
	addDatabaseEvents(b, from)
	addDatabases(b, from)
	return b
}

func truth(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func addNode(b *catalog, from Sources) {
	build := section(b, "Version",
		"The version of kvnode that the node runs.",
		func() []row[version.Info] {
			return []row[version.Info]{{labels: []string{from.Build.Version, from.Build.Commit, from.Build.Go}, value: from.Build}}
		}, "version", "commit", "go")
	build.gauge("ringfort_build_info", "Always 1. The labels identify the version.",
		"Nodes should differ only during a rolling upgrade.",
		func(version.Info) float64 { return 1 })

	s := section(b, "Node",
		"The state of the node and its view of the cluster.",
		one(from.Node, func(f NodeFacts) NodeFacts { return f }))
	s.gauge("ringfort_node_serving", "1 if the node belongs to an initialized cluster and is not stopping.",
		"If it stays 0 after startup, /readyz reports the phase.",
		func(f NodeFacts) float64 { return truth(f.Serving) })
	s.gauge("ringfort_node_uptime_seconds", "Time since the node started.",
		"A drop means a restart; the node's log gives the reason.",
		func(f NodeFacts) float64 { return f.UptimeSeconds })
	s.gauge("ringfort_node_map_epoch", "Epoch of the node's shard map.",
		"A node that lags behind the others for more than a few seconds is disconnected from them.",
		func(f NodeFacts) float64 { return float64(f.MapEpoch) })
	s.gauge("ringfort_node_replicas_wanted", "Replicas that the shard map assigns to this node.",
		"If it differs from ringfort_raft_replicas, replicas are missing or have not been removed yet.",
		func(f NodeFacts) float64 { return float64(f.ReplicasWanted) })
	s.gauge("ringfort_placement_moves_due", "Replica moves that are pending, as planned by the leader of shard 1.",
		"If it does not fall, kvctl cluster plan shows what the moves are waiting for.",
		func(f NodeFacts) float64 { return float64(f.MovesDue) })
	s.gauge("ringfort_placement_due_bytes", "Size of the replicas with pending moves, based on the last known shard sizes.", "",
		func(f NodeFacts) float64 { return float64(f.BytesDue) })
	s.gauge("ringfort_placement_moves_stuck", "Pending replica moves that have no eligible target node.",
		"Above 0, shards are under-replicated. Add a node or free disk space.",
		func(f NodeFacts) float64 { return float64(f.MovesStuck) })
	s.gauge("ringfort_node_replicas_diverged", "Replicas on this node that are quarantined because their logs conflict with their leaders' logs.",
		"Above 0, acknowledged writes may be lost. See docs/operate/divergence.md.",
		func(f NodeFacts) float64 { return float64(f.ReplicasDiverged) })
	s.gauge("ringfort_verify_shards_inconsistent", "Shards whose replicas differed in their latest verification; reported by the leader of shard 1.",
		"Above 0, the result of a read depends on the replica. See docs/operate/divergence.md.",
		func(f NodeFacts) float64 { return float64(f.ShardsInconsistent) })
	s.gauge("ringfort_verify_oldest_age_seconds", "Age of the oldest verification result; reported by the leader of shard 1.",
		"If it is far above --verify-interval, a replica is down or --verify-rate is too low.",
		func(f NodeFacts) float64 { return f.VerifiedAge })
	s.gauge("ringfort_clock_offset_seconds", "How far the node's clock is ahead of a majority of the nodes; negative if it is behind, and 0 within a second.",
		"Check the time synchronization of its machine.",
		func(f NodeFacts) float64 { return f.ClockOffset })
	s.gauge("ringfort_timer_lateness_seconds", "How late the node's timers have been in the last five seconds.",
		"More than a few milliseconds means that the process waits for a processor or is being paused.",
		func(f NodeFacts) float64 { return f.Lateness })
	s.gauge("ringfort_tls_expiry_seconds", "Time until the first certificate in the node's chain expires; absent without TLS.",
		"Run kvctl cert renew a few weeks before it reaches 0.",
		func(f NodeFacts) float64 { return f.CertExpires })
	s.counter("ringfort_tls_reload_failures_total", "Failed attempts to load changed certificate files.",
		"The node keeps using the previous certificates, and its log gives the reason.",
		func(f NodeFacts) float64 { return float64(f.CertFailures) })
	s.counter("ringfort_access_refused_total", "Calls and operations for which the user lacked permission. In report mode they are counted but still served.",
		"kvctl access show lists the users and the permissions that they lacked.",
		func(f NodeFacts) float64 { return float64(f.AccessRefused) })
	s.gauge("ringfort_access_version", "Version of the users and roles that the node applies.",
		"A node that lags behind the others for several seconds is disconnected and applies outdated permissions.",
		func(f NodeFacts) float64 { return float64(f.AccessVersion) })
	s.counter("ringfort_placement_moved_bytes_total", "Bytes sent for replica moves while this node led shard 1.", "",
		func(f NodeFacts) float64 { return float64(f.MovedBytes) })
	s.gauge("ringfort_gossip_members_alive", "Nodes that gossip considers alive, including this one.",
		"If it is below ringfort_gossip_members_known, other nodes are down or this one is disconnected.",
		func(f NodeFacts) float64 { return float64(f.MembersAlive) })
	s.gauge("ringfort_gossip_members_known", "Nodes that are registered in the cluster or known through gossip.", "",
		func(f NodeFacts) float64 { return float64(f.MembersKnown) })
	s.gauge("ringfort_gossip_members_in_maintenance", "Cordoned nodes that gossip does not report as alive.", "",
		func(f NodeFacts) float64 { return float64(f.CordonedDown) })
	s.gauge("ringfort_gossip_blocked", "1 if this node is connected to another one whose gossip does not arrive.",
		"Open the gossip port for both UDP and TCP.", gossipBlocked)
}

func addSlowNode(b *catalog, from Sources) {
	s := section(b, "Slow node",
		"One series for each cause: cpu, disk or network.",
		rows(from.Node, func(f NodeFacts) (all []row[bool]) {
			for _, cause := range []slownode.Cause{slownode.CPU, slownode.Disk, slownode.Network} {
				all = append(all, row[bool]{labels: []string{string(cause)}, value: f.Slow == cause})
			}
			return all
		}), "cause")
	s.gauge("ringfort_node_slow", "1 while leaders are kept off this node because it has been much slower than the others.",
		"Check the processors, the disk or the network of its machine.", truth)
}
