package metrics

import (
	"math"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// stores is the totals of the store and the roles of its replicas.
type stores struct {
	raftstore.Counters
	raftstore.Backpressure
	replicas, leaders, quarantined int
}

func readStores(store *raftstore.Store) stores {
	s := stores{Counters: store.Counters(), Backpressure: store.Backpressure(), quarantined: len(store.Quarantined())}
	for _, g := range store.Groups() {
		s.replicas++
		if g.Leads() {
			s.leaders++
		}
	}
	return s
}

func addReplication(b *catalog, from Sources) {
	s := section(b, "Replication", "All replicas of this node together.", one(from.Store, func(store *raftstore.Store) stores {
		s := readStores(store)
		facts, _ := from.Node()
		s.quarantined += facts.ReplicasMissing
		return s
	}))
	s.gauge("ringfort_raft_replicas", "Replicas on this node.", "", func(s stores) float64 { return float64(s.replicas) })
	s.gauge("ringfort_raft_leaders", "Shards that this node leads.", "Uneven between nodes: so is their load.",
		func(s stores) float64 { return float64(s.leaders) })
	s.counter("ringfort_raft_elections_won_total", "Leaderships that began here.",
		"Rises outside of restarts and transfers: leaders are lost.", func(s stores) float64 { return float64(s.ElectionsWon) })
	s.counter("ringfort_raft_term_changes_total", "Changes of term seen by the replicas here.",
		"Rises without elections won anywhere: candidates cannot win.", func(s stores) float64 { return float64(s.TermChanges) })
	s.counter("ringfort_raft_group_restarts_total", "Groups restarted in place to get out of a state that raft cannot leave.",
		"Any is worth a look into the log.", func(s stores) float64 { return float64(s.GroupRestarts) })
	s.gauge("ringfort_raft_replicas_quarantined", "Replicas here that do not run because their data or log cannot be trusted, or is missing.",
		"Any: kvctl cluster status says why; the shard has one replica less.", func(s stores) float64 { return float64(s.quarantined) })
	s.counter("ringfort_raft_entries_proposed_total", "Log entries proposed by leaders here.",
		"", func(s stores) float64 { return float64(s.EntriesProposed) })
	s.counter("ringfort_raft_writes_proposed_total", "Writes in those entries.",
		"Writes per entry show how well writes are merged.", func(s stores) float64 { return float64(s.WritesProposed) })
	s.counter("ringfort_raft_refused_overloaded_total", "Writes and reads that shards refused for a full queue.",
		"See the queues by shard.", func(s stores) float64 { return float64(s.Overloaded) })
	s.gauge("ringfort_raft_queued_writes", "Writes that wait or are in flight, of all shards led here.",
		"Near 131072 writes are refused as overloaded.", func(s stores) float64 { return float64(s.Writes) })
	s.gauge("ringfort_raft_queued_bytes", "Bytes of those writes.", "Near half of --max-client-memory writes are refused as overloaded.",
		func(s stores) float64 { return float64(s.WriteBytes) })
	s.gauge("ringfort_raft_queued_read_keys", "Keys of reads that wait, of all shards.", "Near 131072 reads are refused as overloaded.",
		func(s stores) float64 { return float64(s.ReadKeys) })
	s.counter("ringfort_raft_refused_node_bound_total", "Writes and reads, as frames bring them for one shard, refused for a bound of the node or a share of it.",
		"Rises: shards stand still, or the node is too small.", func(s stores) float64 { return float64(s.Refused) })
	s.gauge("ringfort_raft_pressed", "1 while puts are refused because a database is near a stall, or in one.",
		"1: the disk is too slow for the load; see ringfort_pebble_memtables and ringfort_pebble_l0_sublevels.",
		func(s stores) float64 { return truth(s.NearStall) })
	s.gauge("ringfort_raft_logs_full", "1 while writes are refused because the logs are half above --max-log-bytes.",
		"1: flushes of the state cannot keep up, or the bound is too small for the entries.", func(s stores) float64 { return truth(s.LogsFull) })
	s.counter("ringfort_read_rounds_total", "ReadIndex rounds, which prove for reads that leaders here still lead.",
		"", func(s stores) float64 { return float64(s.ReadRounds) })
	s.counter("ringfort_read_batches_confirmed_total", "Reads (of one frame for one shard) that those rounds released.",
		"Per round: how well reads share rounds.", func(s stores) float64 { return float64(s.ReadsConfirmed) })
	s.counter("ringfort_read_index_flights_total", "ReadIndex requests to leaders on other nodes, for reads that replicas here serve.",
		"", func(s stores) float64 { return float64(s.IndexRequests) })
	s.counter("ringfort_read_index_failures_total", "Of those: without an answer.", "Rises: the network to a leader's node is bad, or the node hangs.",
		func(s stores) float64 { return float64(s.IndexFailures) })
	s.gauge("ringfort_views", "Views of shards that scans hold open.", "Near 64 scans are refused as overloaded: they are many, or their clients read slowly.",
		func(s stores) float64 { return float64(s.Views) })
}

// addReads counts keys read by how they were proven.
func addReads(b *catalog, from Sources) {
	reads := section(b, "Reads", "Keys read on this node, by how it was known that they are as new as their level asks: leader (a ReadIndex round), follower "+
		"(the leader was asked for its index), replica (what was applied here was enough).",
		rows(from.Store, func(store *raftstore.Store) []row[uint64] {
			c := store.Counters()
			return []row[uint64]{{[]string{"leader"}, c.ReadsByLeader}, {[]string{"follower"}, c.ReadsByFollower}, {[]string{"replica"}, c.ReadsByReplica}}
		}), "served")
	reads.counter("ringfort_read_keys_total", "Keys read.", "Session and bounded-stale reads that all come to the leader: replicas lag behind what is asked.",
		func(n uint64) float64 { return float64(n) })
}

// addWatchdog counts what the watchdog did, by reason.
func addWatchdog(b *catalog, from Sources) {
	actions := section(b, "Watchdog", "Replicas that stood still without a visible reason, by kind, and what was done: stuck_transfer (restarted in "+
		"place), commit_stall (handed over, or restarted), wedged_follower (calls ended; then handed over), lagging_replica (restarted).",
		rows(from.Store, func(store *raftstore.Store) []row[uint64] {
			c := store.Counters()
			return []row[uint64]{
				{[]string{"stuck_transfer"}, c.StuckTransfers}, {[]string{"commit_stall"}, c.CommitStalls},
				{[]string{"wedged_follower"}, c.StuckFollowers}, {[]string{"lagging_replica"}, c.LaggingReplicas},
			}
		}), "cure")
	actions.counter("ringfort_raft_watchdog_actions_total", "Times that the watchdog acted on a replica.",
		"Any is worth a look into the log, which gives the reason.", func(n uint64) float64 { return float64(n) })
}

func addLog(b *catalog, from Sources) {
	s := section(b, "Log", "The Raft logs of all shards share one writer and its syncs.", one(from.Store, readStores))
	s.counter("ringfort_log_syncs_total", "Synced commits.", "", func(s stores) float64 { return float64(s.LogSyncs) })
	s.counter("ringfort_log_entries_total", "Entries they made durable.", "Per sync: how well shards share syncs.",
		func(s stores) float64 { return float64(s.LogEntries) })
	s.counter("ringfort_log_written_bytes_total", "Bytes of all commits, before the database's own overhead.", "",
		func(s stores) float64 { return float64(s.LogBytes) })
	s.gauge("ringfort_log_pinned_bytes", "Log beyond its bounds, kept for followers that were sent a snapshot.",
		"Grows: they cannot keep up with what is written.", func(s stores) float64 { return float64(s.PinnedBytes) })
	s.counter("ringfort_log_pins_broken_total", "Times that such log was cut before its follower had it, for want of disk space.",
		"Rises: a follower needs one snapshot after another; free disk space, or write less meanwhile.", func(s stores) float64 { return float64(s.PinsBroken) })
	s.histogram("ringfort_log_sync_duration_seconds", "Time of a synced commit, the probe of an idle disk each second included.",
		"Every write waits for this on two nodes: above 10 ms the disk is the bottleneck, above 2 s leaders go elsewhere.",
		func(s stores) histogram.Snapshot { return s.SyncTimes })
	s.gauge("ringfort_log_oldest_pending_sync_seconds", "How long the oldest write has waited for the log's disk; 0 while none waits.",
		"Above a second: the disk hangs.", func(s stores) float64 { return s.OldestPendingSync.Seconds() })
}

// sampleTimeout is how long a scrape waits for figures that Pebble gives only while the
// disk answers.
const sampleTimeout = 500 * time.Millisecond

func addShards(b *catalog, from Sources) {
	s := section(b, "Replicas, by shard", "Each replica on this node. For a lag between nodes compare the same shard on both.",
		rows(from.Store, func(store *raftstore.Store) []row[raftstore.Status] {
			var rows []row[raftstore.Status]
			for _, g := range store.Groups() {
				st := g.Status()
				rows = append(rows, row[raftstore.Status]{[]string{strconv.FormatUint(uint64(st.Shard), 10)}, st})
			}
			return rows
		}), "shard")
	gauge := func(name, help, look string, read func(raftstore.Status) float64) {
		s.gauge("ringfort_shard_"+name, help, look, read)
	}
	gauge("leader", "1 while this replica leads.", "The sum over all nodes is 1 for each shard, or the shard has no leader.",
		func(st raftstore.Status) float64 { return truth(st.State == "leader") })
	gauge("ready", "1 while this replica leads and serves, or follows a leader.", "0 on all nodes: the shard is down.",
		func(st raftstore.Status) float64 { return truth(st.Ready || st.State == "follower" && st.Leader != "") })
	gauge("no_quorum_seconds", "How long this replica has known no leader; 0 while it knows one.",
		"More than a few seconds: its peers are down or cut off.", func(st raftstore.Status) float64 { return st.NoQuorumFor.Seconds() })
	gauge("term", "Raft term.", "Rises again and again: leaders are lost, for a slow disk or network.",
		func(st raftstore.Status) float64 { return float64(st.Term) })
	gauge("commit_index", "Last committed log index that this replica knows.", "", func(st raftstore.Status) float64 { return float64(st.Commit) })
	gauge("applied_index", "Last applied log index.", "Far below that of other nodes: the replica is behind.",
		func(st raftstore.Status) float64 { return float64(st.Applied) })
	gauge("commit_lag_entries", "Entries in this replica's log that are not committed.",
		"Grows on the leader: its followers do not acknowledge.", func(st raftstore.Status) float64 { return lag(st.LastIndex, st.Commit) })
	gauge("apply_lag_entries", "Committed entries that this replica has not applied.",
		"Grows: the state database is slow, or stalls.", func(st raftstore.Status) float64 { return lag(st.Commit, st.Applied) })
	gauge("log_entries", "Entries that the log holds.", "", func(st raftstore.Status) float64 { return lag(st.LastIndex, st.FirstIndex) })
	gauge("log_bytes", "Size of the log; absent while it is not known.", "Grows without end: the log is not truncated.",
		func(st raftstore.Status) float64 {
			if st.LogBytes < 0 {
				return math.NaN()
			}
			return float64(st.LogBytes)
		})
	gauge("queued_writes", "Writes that wait for the leader's proposer or are in flight.",
		"Near 16384 writes are refused as overloaded.", func(st raftstore.Status) float64 { return float64(st.QueuedWrites) })
	gauge("queued_bytes", "Bytes of those writes.", "Near 32 MiB writes are refused as overloaded.",
		func(st raftstore.Status) float64 { return float64(st.QueuedBytes) })
	gauge("queued_read_keys", "Keys of reads that wait to be confirmed or applied.",
		"Near 16384 reads are refused as overloaded.", func(st raftstore.Status) float64 { return float64(st.QueuedReads) })
	gauge("request_records", "Answers kept for repeated requests.", "Near 262144 numbered writes are refused as overloaded.",
		func(st raftstore.Status) float64 { return float64(st.Requests.Records) })
	gauge("request_clients", "Clients with such answers.", "Near 65536 numbered writes of new clients are refused as overloaded.",
		func(st raftstore.Status) float64 { return float64(st.Requests.Clients) })
	gauge("watch_bytes", "Memory of the newest changes, kept for watches.", "At 4 MiB, or this shard's part of 256 MiB, the oldest go. A lagging watch of all keys adds up to 64 MiB per node.",
		func(st raftstore.Status) float64 { return float64(st.WatchBytes) })
	gauge("request_bytes", "Estimated memory of that table.", "", func(st raftstore.Status) float64 { return float64(st.Requests.Bytes) })
}

// lag is how far one index is ahead of another, which may have been read earlier
// or later.
func lag(ahead, behind uint64) float64 { return math.Max(0, float64(ahead)-float64(behind)) }

func addSnapshots(b *catalog, from Sources) {
	s := section(b, "Snapshots", "Whole replicas that travel, because their follower needs more than its leader's log has.",
		one(from.Store, (*raftstore.Store).Snapshots))
	s.gauge("ringfort_snapshots_sending", "Snapshots that are sent now, those that wait for their turn included.",
		"Above 0 for long: see ringfort_snapshot_sent_bytes_total for progress.", func(t transport.Stats) float64 { return float64(t.SnapshotsSending) })
	s.gauge("ringfort_snapshots_receiving", "Snapshots that are received now.", "",
		func(t transport.Stats) float64 { return float64(t.SnapshotsReceiving) })
	s.counter("ringfort_snapshots_sent_total", "Snapshots sent and installed.",
		"Rises while replicas catch up; without end: see ringfort_log_pins_broken_total.",
		func(t transport.Stats) float64 { return float64(t.SnapshotsSent) })
	s.counter("ringfort_snapshots_received_total", "Snapshots received and installed.", "",
		func(t transport.Stats) float64 { return float64(t.SnapshotsReceived) })
	s.counter("ringfort_snapshot_sends_failed_total", "Snapshots that were not sent to the end, or not installed.",
		"Rises without sent ones: a follower gets none; the log says why.", func(t transport.Stats) float64 { return float64(t.SnapshotSendsFailed) })
	s.counter("ringfort_snapshot_receives_failed_total", "Snapshots that were taken on and not installed.", "",
		func(t transport.Stats) float64 { return float64(t.SnapshotReceivesFailed) })
	s.counter("ringfort_snapshot_offers_refused_total", "Snapshots that this node did not take on: it was busy, full, or had no use for them.", "",
		func(t transport.Stats) float64 { return float64(t.SnapshotOffersRefused) })
	s.counter("ringfort_snapshot_sent_bytes_total", "Bytes sent, of failed ones too.", "",
		func(t transport.Stats) float64 { return float64(t.SnapshotBytesSent) })
	s.counter("ringfort_snapshot_received_bytes_total", "Bytes received, of failed ones too.", "",
		func(t transport.Stats) float64 { return float64(t.SnapshotBytesReceived) })
}
