package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/node/kvserver"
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
	MapEpoch        uint64
	MembersAlive    int     // seen by gossip, this node too
	MembersKnown    int     // of the registry and of gossip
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
	addOperations(b, from)
	addServer(b, from)
	addScans(b, from)
	addWatches(b, from)
	addShards(b, from)
	addReplication(b, from)
	addReads(b, from)
	addWatchdog(b, from)
	addSnapshots(b, from)
	addLog(b, from)
	addDisk(b, from)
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
	build := section(b, "Build", "Which build runs.", func() []row[version.Info] {
		return []row[version.Info]{{labels: []string{from.Build.Version, from.Build.Commit, from.Build.Go}, value: from.Build}}
	}, "version", "commit", "go")
	build.gauge("ringfort_build_info", "1; the labels name the build.",
		"Nodes of different builds: is a rolling upgrade under way?", func(version.Info) float64 { return 1 })

	s := section(b, "Node", "The node as a whole, and whom it sees.", one(from.Node, func(f NodeFacts) NodeFacts { return f }))
	s.gauge("ringfort_node_serving", "1 while the node belongs to a formed cluster and is not stopping.",
		"0 for longer than a start takes: /readyz says the phase.", func(f NodeFacts) float64 { return truth(f.Serving) })
	s.gauge("ringfort_node_uptime_seconds", "Time since the node started.",
		"Falls: it was restarted, and its log says why.", func(f NodeFacts) float64 { return f.UptimeSeconds })
	s.gauge("ringfort_node_map_epoch", "Epoch of the shard map that the node holds.",
		"Lower than on other nodes for more than seconds: the node is cut off.", func(f NodeFacts) float64 { return float64(f.MapEpoch) })
	s.gauge("ringfort_node_replicas_wanted", "Replicas that the shard map names on this node.",
		"Differs from ringfort_raft_replicas: replicas are missing or left over.", func(f NodeFacts) float64 { return float64(f.ReplicasWanted) })
	s.gauge("ringfort_placement_moves_due", "Replicas that have to move to other nodes, by the plan of the node that leads shard 1.",
		"Does not fall: kvctl cluster plan says what it waits for.", func(f NodeFacts) float64 { return float64(f.MovesDue) })
	s.gauge("ringfort_placement_due_bytes", "Data of the replicas that have to move, by the sizes that their shards had when last looked at.",
		"", func(f NodeFacts) float64 { return float64(f.BytesDue) })
	s.gauge("ringfort_placement_moves_stuck", "Replicas that have to move, and that no node can take.",
		"Above 0: shards have too few copies. Add a node, or free disk space.", func(f NodeFacts) float64 { return float64(f.MovesStuck) })
	s.gauge("ringfort_node_replicas_diverged", "Replicas on this node that are quarantined because their logs conflict with their leaders'.",
		"Above 0: acknowledged writes may be lost. See divergence.md.", func(f NodeFacts) float64 { return float64(f.ReplicasDiverged) })
	s.gauge("ringfort_verify_shards_inconsistent", "Shards whose replicas differed in their latest verification; reported by the leader of shard 1.",
		"Above 0: reads depend on the replica. See divergence.md.", func(f NodeFacts) float64 { return float64(f.ShardsInconsistent) })
	s.gauge("ringfort_verify_oldest_age_seconds", "Age of the oldest verification result; reported by the leader of shard 1.",
		"Far above --verify-interval: a replica is down, or --verify-rate is too low.", func(f NodeFacts) float64 { return f.VerifiedAge })
	s.gauge("ringfort_tls_expiry_seconds", "Time until the first certificate in the node's chain expires; none without TLS.",
		"Below some weeks: kvctl cert renew makes new ones.", func(f NodeFacts) float64 { return f.CertExpires })
	s.counter("ringfort_tls_reload_failures_total", "Times at which the files of certificates had changed and could not be used.",
		"Rises: the log says what is wrong with them. The former ones still count.", func(f NodeFacts) float64 { return float64(f.CertFailures) })
	s.counter("ringfort_access_refused_total", "Calls and operations that a user had no right to; with kvctl access report they were served.",
		"Rises: kvctl access show says who, and what for.", func(f NodeFacts) float64 { return float64(f.AccessRefused) })
	s.gauge("ringfort_access_version", "Version of the users and roles that the node goes by.",
		"Below that of other nodes for seconds: the node is cut off, and serves by earlier rights.", func(f NodeFacts) float64 { return float64(f.AccessVersion) })
	s.counter("ringfort_placement_moved_bytes_total", "Data sent to move replicas, while this node led shard 1.",
		"", func(f NodeFacts) float64 { return float64(f.MovedBytes) })
	s.gauge("ringfort_gossip_members_alive", "Nodes that gossip sees alive, this one included.",
		"Below ringfort_gossip_members_known: nodes are down, or this one is cut off.", func(f NodeFacts) float64 { return float64(f.MembersAlive) })
	s.gauge("ringfort_gossip_members_known", "Nodes in the registry or seen by gossip.",
		"", func(f NodeFacts) float64 { return float64(f.MembersKnown) })
}
