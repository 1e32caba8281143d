package metrics

import (
	"math"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// stores is the totals of the store and the roles of its replicas.
type stores struct {
	raftstore.Counters
	admission.Backpressure
	replicas, leaders, quarantined, setAside int
}

func readStores(store *raftstore.Store) stores {
	s := stores{Counters: store.Counters(), Backpressure: store.Backpressure(), quarantined: len(store.Quarantined())}
	s.setAside = len(store.Archive().List())
	for _, g := range store.Groups() {
		s.replicas++
		if g.Leads() {
			s.leaders++
		}
	}
	return s
}

func addReplication(b *catalog, from Sources) {
	s := section(b, "Replication",
		"Totals over all replicas on this node.",
		one(from.Store, func(store *raftstore.Store) stores {
			s := readStores(store)
			facts, _ := from.Node()
			s.quarantined += facts.ReplicasMissing
			return s
		}))
	s.gauge("ringfort_raft_replicas", "Replicas on this node.", "",
		func(s stores) float64 { return float64(s.replicas) })
	s.gauge("ringfort_raft_leaders", "Shards that this node leads.",
		"If it is uneven across nodes, so is their load.",
		func(s stores) float64 { return float64(s.leaders) })
	s.counter("ringfort_raft_elections_won_total", "Elections won by replicas on this node.",
		"If it rises without restarts or leadership transfers, shards are losing their leaders.",
		func(s stores) float64 { return float64(s.ElectionsWon) })
	s.counter("ringfort_raft_term_changes_total", "Term changes seen by replicas on this node.",
		"If it rises while no node wins an election, candidates cannot get a majority.",
		func(s stores) float64 { return float64(s.TermChanges) })
	s.counter("ringfort_raft_group_restarts_total", "Raft groups restarted in place to recover from a stuck state.",
		"Check the node's log after any increase.",
		func(s stores) float64 { return float64(s.GroupRestarts) })
	s.gauge("ringfort_raft_replicas_quarantined", "Replicas on this node that are stopped because their data or log is missing or cannot be trusted.",
		"Each leaves its shard with one replica fewer. kvctl cluster status gives the reason.",
		func(s stores) float64 { return float64(s.quarantined) })
	s.gauge("ringfort_raft_replicas_set_aside", "Replicas that a repair gave up, and that this node keeps until they are discarded.",
		"They may hold lost writes, and they use disk space.",
		func(s stores) float64 { return float64(s.setAside) })
	s.counter("ringfort_raft_entries_proposed_total", "Log entries proposed by leaders on this node.", "",
		func(s stores) float64 { return float64(s.EntriesProposed) })
	s.counter("ringfort_raft_writes_proposed_total", "Writes in the proposed log entries.",
		"The number of writes per entry shows how well writes are batched.",
		func(s stores) float64 { return float64(s.WritesProposed) })
	s.counter("ringfort_raft_refused_overloaded_total", "Writes and reads that shards rejected because a queue was full.",
		"If it rises, check the queues of each shard.",
		func(s stores) float64 { return float64(s.Overloaded) })
	s.gauge("ringfort_raft_queued_writes", "Writes that are queued or in flight in all shards that this node leads.",
		"Near 131072, the node rejects writes as overloaded.",
		func(s stores) float64 { return float64(s.Writes) })
	s.gauge("ringfort_raft_queued_bytes", "Size of the writes that are queued or in flight in all shards that this node leads.",
		"Near half of --max-client-memory, the node rejects writes as overloaded.",
		func(s stores) float64 { return float64(s.WriteBytes) })
	s.gauge("ringfort_raft_queued_read_keys", "Keys of queued reads in all shards.",
		"Near 131072, the node rejects reads as overloaded.",
		func(s stores) float64 { return float64(s.ReadKeys) })
	s.counter("ringfort_raft_refused_node_bound_total", "Batches of writes or reads rejected because of a node-wide limit or a shard's share of it.",
		"If it rises, shards are stalled or the node is too small for the load.",
		func(s stores) float64 { return float64(s.Refused) })
	s.gauge("ringfort_raft_pressed", "1 while puts are rejected because a database is in or near a write stall.",
		"The disk is too slow for the load. See ringfort_pebble_memtables and ringfort_pebble_l0_sublevels.",
		func(s stores) float64 { return truth(s.NearStall) })
	s.gauge("ringfort_raft_logs_full", "1 while writes are rejected because the Raft logs exceed 1.5 times --max-log-bytes.",
		"Flushes of the state database cannot keep up, or the limit is too low for the size of the entries.",
		func(s stores) float64 { return truth(s.LogsFull) })
	s.counter("ringfort_read_rounds_total", "ReadIndex rounds, in which leaders on this node confirm their leadership before serving reads.", "",
		func(s stores) float64 { return float64(s.ReadRounds) })
	s.counter("ringfort_read_batches_confirmed_total", "Read batches (the reads of one frame for one shard) confirmed by ReadIndex rounds.",
		"The number of batches per round shows how well reads share rounds.",
		func(s stores) float64 { return float64(s.ReadsConfirmed) })
	s.counter("ringfort_leader_lease_reads_total", "Keys read under a leader lease, without a ReadIndex round.",
		"It stays at zero unless leader-leases is on.",
		func(s stores) float64 { return float64(s.ReadsLeased) })
	s.counter("ringfort_leader_lease_waits_total", "New leaders on this node that waited for the leader lease of a predecessor.",
		"Each wait adds up to 300 ms to the failover of a shard.",
		func(s stores) float64 { return float64(s.LeaseWaits) })
	s.counter("ringfort_read_index_flights_total", "ReadIndex requests sent to leaders on other nodes for follower reads on this node.", "",
		func(s stores) float64 { return float64(s.IndexRequests) })
	s.counter("ringfort_read_index_failures_total", "ReadIndex requests to other nodes that got no response.",
		"If it rises, a leader's node or the network to it is failing.",
		func(s stores) float64 { return float64(s.IndexFailures) })
	s.gauge("ringfort_views", "Shard views (consistent snapshots) that scans hold open.",
		"Near 64, the node rejects scans as overloaded. There are too many scans, or their clients read slowly.",
		func(s stores) float64 { return float64(s.Views) })
}

// addReads counts keys read by how they were proven.
func addReads(b *catalog, from Sources) {
	reads := section(b, "Reads",
		"Keys read on this node, by how the requested consistency level was met: leader (a ReadIndex round), follower (the replica "+
			"asked the leader for its commit index) or replica (the local state was recent enough).",
		rows(from.Store, func(store *raftstore.Store) []row[uint64] {
			c := store.Counters()
			return []row[uint64]{{[]string{"leader"}, c.ReadsByLeader}, {[]string{"follower"}, c.ReadsByFollower}, {[]string{"replica"}, c.ReadsByReplica}}
		}), "served")
	reads.counter("ringfort_read_keys_total", "Keys read.",
		"If leaders serve all session and bounded-staleness reads, followers lag too far behind to serve them.",
		func(n uint64) float64 { return float64(n) })
}

// addWatchdog counts what the watchdog did, by reason.
func addWatchdog(b *catalog, from Sources) {
	actions := section(b, "Watchdog",
		"The watchdog intervenes when a replica makes no progress for no apparent reason. The label names the condition: "+
			"stuck_transfer (the replica is restarted in place), commit_stall (leadership is transferred or the replica is restarted), "+
			"wedged_follower (calls to the follower are canceled, then leadership is transferred) or lagging_replica (the replica is "+
			"restarted).",
		rows(from.Store, func(store *raftstore.Store) []row[uint64] {
			c := store.Counters()
			return []row[uint64]{
				{[]string{"stuck_transfer"}, c.StuckTransfers}, {[]string{"commit_stall"}, c.CommitStalls},
				{[]string{"wedged_follower"}, c.StuckFollowers}, {[]string{"lagging_replica"}, c.LaggingReplicas},
			}
		}), "cure")
	actions.counter("ringfort_raft_watchdog_actions_total", "Watchdog interventions on replicas.",
		"After any increase, check the node's log for the reason.",
		func(n uint64) float64 { return float64(n) })
}

func addLog(b *catalog, from Sources) {
	s := section(b, "Raft log",
		"The Raft logs of all shards share one writer and its syncs.",
		one(from.Store, readStores))
	s.counter("ringfort_log_syncs_total", "Synced commits of the Raft log.", "",
		func(s stores) float64 { return float64(s.LogSyncs) })
	s.counter("ringfort_log_entries_total", "Log entries made durable.",
		"The number of entries per sync shows how well shards share syncs.",
		func(s stores) float64 { return float64(s.LogEntries) })
	s.counter("ringfort_log_written_bytes_total", "Bytes committed to the Raft log, excluding the overhead of the database.", "",
		func(s stores) float64 { return float64(s.LogBytes) })
	s.gauge("ringfort_log_pinned_bytes", "Raft log retained beyond the size limits for replicas that are down, lag or receive a snapshot.",
		"If it grows while all nodes are running, a follower cannot keep up with the write rate.",
		func(s stores) float64 { return float64(s.PinnedBytes) })
	s.counter("ringfort_log_pins_broken_total", "Times that a lack of disk space truncated log that was retained for a follower.",
		"If it rises, a follower needs a snapshot, or repeated ones. Free disk space or reduce the write rate until it has caught up.",
		func(s stores) float64 { return float64(s.PinsBroken) })
	s.histogram("ringfort_log_sync_duration_seconds", "Duration of a synced commit, including the probe of an idle disk once a second.",
		"Every write waits for a sync on a quorum of nodes. Above 10 ms the disk is the bottleneck, and above 2 s the node's leaders step down.",
		func(s stores) histogram.Snapshot { return s.SyncTimes })
	s.gauge("ringfort_log_oldest_pending_sync_seconds", "How long the oldest pending write has waited for a log sync; 0 if none is pending.",
		"Above one second, the disk is stalled.",
		func(s stores) float64 { return s.OldestPendingSync.Seconds() })
}

// sampleTimeout is how long a scrape waits for figures that Pebble gives only while the
// disk answers.
const sampleTimeout = 500 * time.Millisecond

func addShards(b *catalog, from Sources) {
	s := section(b, "Replicas by shard",
		"One series for each replica on this node. To measure replication lag, compare the same shard across nodes.",
		rows(from.Store, func(store *raftstore.Store) []row[group.Status] {
			var rows []row[group.Status]
			for _, g := range store.Groups() {
				st := g.Status()
				rows = append(rows, row[group.Status]{[]string{strconv.FormatUint(uint64(st.Shard), 10)}, st})
			}
			return rows
		}), "shard")
	gauge := func(name, help, look string, read func(group.Status) float64) {
		s.gauge("ringfort_shard_"+name, help, look, read)
	}
	gauge("leader", "1 if this replica is the leader.",
		"The sum over all nodes is 1 for each shard that has a leader.",
		func(st group.Status) float64 { return truth(st.State == "leader") })
	gauge("ready", "1 if this replica is a serving leader or follows a leader.",
		"If it is 0 on all nodes, the shard is unavailable.",
		func(st group.Status) float64 { return truth(st.Ready || st.State == "follower" && st.Leader != "") })
	gauge("caught_up", "1 if this replica is a serving leader or is at most a few seconds behind its leader.",
		"While it is 0 for a voter, stopping another node may stop the shard's writes.",
		func(st group.Status) float64 { return truth(st.CaughtUp) })
	gauge("no_quorum_seconds", "How long this replica has been without a known leader; 0 if it knows one.",
		"Above a few seconds, the other replicas are down or unreachable.",
		func(st group.Status) float64 { return st.NoQuorumFor.Seconds() })
	gauge("term", "Raft term.",
		"If it keeps rising, a slow disk or network is causing elections.",
		func(st group.Status) float64 { return float64(st.Term) })
	gauge("commit_index", "Highest committed log index that this replica knows.", "",
		func(st group.Status) float64 { return float64(st.Commit) })
	gauge("applied_index", "Highest applied log index.",
		"If it is far below the value on other nodes, the replica is lagging.",
		func(st group.Status) float64 { return float64(st.Applied) })
	gauge("commit_lag_entries", "Uncommitted entries in this replica's log.",
		"If it grows on the leader, followers are not acknowledging entries.",
		func(st group.Status) float64 { return lag(st.LastIndex, st.Commit) })
	gauge("apply_lag_entries", "Committed entries that this replica has not applied.",
		"If it grows, the state database is slow or stalled.",
		func(st group.Status) float64 { return lag(st.Commit, st.Applied) })
	gauge("log_entries", "Entries in the replica's log.", "",
		func(st group.Status) float64 { return lag(st.LastIndex, st.FirstIndex) })
	gauge("log_bytes", "Size of the replica's log; absent while it is unknown.",
		"If it keeps growing, the log is not being truncated.",
		func(st group.Status) float64 {
			if st.LogBytes < 0 {
				return math.NaN()
			}
			return float64(st.LogBytes)
		})
	gauge("queued_writes", "Writes that are waiting to be proposed or are in flight.",
		"Near 16384, the shard rejects writes as overloaded.",
		func(st group.Status) float64 { return float64(st.QueuedWrites) })
	gauge("queued_bytes", "Size of the writes that are waiting to be proposed or are in flight.",
		"Near 32 MiB, the shard rejects writes as overloaded.",
		func(st group.Status) float64 { return float64(st.QueuedBytes) })
	gauge("queued_read_keys", "Keys of reads that are waiting for a ReadIndex round or for entries to be applied.",
		"Near 16384, the shard rejects reads as overloaded.",
		func(st group.Status) float64 { return float64(st.QueuedReads) })
	gauge("request_records", "Results retained to deduplicate retried writes.",
		"Near 262144, the shard rejects writes that carry a request number as overloaded.",
		func(st group.Status) float64 { return float64(st.Requests.Records) })
	gauge("request_clients", "Clients that have results in the deduplication table.",
		"Near 65536, the shard rejects such writes from new clients as overloaded.",
		func(st group.Status) float64 { return float64(st.Requests.Clients) })
	gauge("watch_bytes", "Memory of the recent changes that are retained for watches.",
		"The oldest changes are dropped at 4 MiB or at this shard's share of 256 MiB. A lagging watch of all keys adds up to 64 MiB per node.",
		func(st group.Status) float64 { return float64(st.WatchBytes) })
	gauge("request_bytes", "Estimated memory of the deduplication table.", "",
		func(st group.Status) float64 { return float64(st.Requests.Bytes) })
}

// lag is how far one index is ahead of another, which may have been read earlier
// or later.
func lag(ahead, behind uint64) float64 { return math.Max(0, float64(ahead)-float64(behind)) }

type snapshots struct {
	transport.Stats
	views  int
	staged uint64
}

func addSnapshots(b *catalog, from Sources) {
	s := section(b, "Snapshots",
		"A replica receives a snapshot of its whole shard when it needs entries that are no longer in the leader's log. "+
			"The leader counts the transfer, and the node that sends the data counts the bytes.",
		one(from.Store, func(s *raftstore.Store) snapshots {
			return snapshots{s.Snapshots(), s.SnapshotViews(), s.StagedBytes()}
		}))
	s.gauge("ringfort_snapshots_sending", "Snapshots being sent, including queued ones.",
		"If it stays above 0, ringfort_snapshot_sent_bytes_total shows the progress.",
		func(t snapshots) float64 { return float64(t.SnapshotsSending) })
	s.gauge("ringfort_snapshots_receiving", "Snapshots being received.", "",
		func(t snapshots) float64 { return float64(t.SnapshotsReceiving) })
	s.counter("ringfort_snapshots_sent_total", "Snapshots sent and installed.",
		"It rises while replicas catch up. If it keeps rising, see ringfort_log_pins_broken_total.",
		func(t snapshots) float64 { return float64(t.SnapshotsSent) })
	s.counter("ringfort_snapshots_received_total", "Snapshots received and installed.", "",
		func(t snapshots) float64 { return float64(t.SnapshotsReceived) })
	s.counter("ringfort_snapshot_sends_failed_total", "Outgoing snapshots that were interrupted or not installed.",
		"If it rises while none succeeds, a follower cannot catch up. The node's log gives the reason.",
		func(t snapshots) float64 { return float64(t.SnapshotSendsFailed) })
	s.counter("ringfort_snapshot_receives_failed_total", "Incoming snapshots that were accepted but not installed.", "",
		func(t snapshots) float64 { return float64(t.SnapshotReceivesFailed) })
	s.counter("ringfort_snapshot_offers_refused_total", "Snapshots that this node declined because it was busy, lacked disk space or did not need them.", "",
		func(t snapshots) float64 { return float64(t.SnapshotOffersRefused) })
	s.counter("ringfort_snapshot_sent_bytes_total", "Snapshot bytes sent, including failed transfers.", "",
		func(t snapshots) float64 { return float64(t.SnapshotBytesSent) })
	s.counter("ringfort_snapshot_received_bytes_total", "Snapshot bytes received, including failed transfers.", "",
		func(t snapshots) float64 { return float64(t.SnapshotBytesReceived) })
	s.counter("ringfort_snapshot_resumed_bytes_total", "Snapshot bytes that this node already had when a transfer was resumed.", "",
		func(t snapshots) float64 { return float64(t.SnapshotBytesResumed) })
	s.gauge("ringfort_snapshot_staged_bytes", "Received bytes of snapshots that are not installed yet, including interrupted transfers.", "",
		func(t snapshots) float64 { return float64(t.staged) })
	s.gauge("ringfort_snapshot_views", "Snapshots that this node sends, or keeps so that their transfer can be resumed.",
		"While it is above 0, compactions free no disk space.",
		func(t snapshots) float64 { return float64(t.views) })
	addSnapshotRate(b, from)
}

func addSnapshotRate(b *catalog, from Sources) {
	whileSending := func() []row[float64] {
		store, open := from.Store()
		if !open || store.SnapshotViews() == 0 {
			return nil
		}
		return []row[float64]{{value: store.Engine().SnapshotRate().Rate()}}
	}
	s := section(b, "The rate of snapshots", "A node reports its limit while it sends a snapshot, or keeps one so that its transfer can be resumed.", whileSending)
	s.gauge("ringfort_snapshot_rate_limit_bytes", "Bytes per second that this node may currently send of snapshots, or 0 if there is no limit.",
		"It is snapshot-rate, or more during a repair. If it does not rise then, the setting is explicit or the clients need the machines.",
		func(limit float64) float64 { return limit })
}
