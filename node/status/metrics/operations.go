package metrics

import (
	"strings"

	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

// resultName is the label value of a kind of answer.
func resultName(kind kverr.Kind) string {
	if kind == kverr.None {
		return "ok"
	}
	return strings.ReplaceAll(kind.String(), " ", "_")
}

func addOperations(b *catalog, from Sources) {
	counts := section(b, "Client operations",
		"Responses of this node, by operation and result. The result is ok or the kind of error. Each attempt counts, whether a client "+
			"retries the operation or the node retries it while it waits for a leader.",
		rows(from.KV, func(kv *kvserver.Server) []row[float64] {
			var rows []row[float64]
			for _, c := range kv.Results() {
				rows = append(rows, row[float64]{[]string{c.Op.String(), resultName(c.Result)}, float64(c.Count)})
			}
			return rows
		}), "op", "result")
	counts.counter("ringfort_kv_operations_total", "Completed operations.",
		"The result overloaded means that a queue is full, unavailable that a shard has no quorum, and not_leader that clients are following a "+
			"leader change.",
		func(n float64) float64 { return n })

	times := section(b, "Operation latency",
		"The time from the arrival of a request frame until the response is ready to send. The path is read (gets), write (puts and "+
			"deletes) or failure (rejected operations of any kind).",
		rows(from.KV, func(kv *kvserver.Server) []row[histogram.Snapshot] {
			l := kv.Latencies()
			return []row[histogram.Snapshot]{
				{[]string{"read"}, l.Reads}, {[]string{"write"}, l.Writes}, {[]string{"failure"}, l.Failures},
			}
		}), "path")
	times.histogram("ringfort_kv_operation_duration_seconds", "Server-side latency of an operation.",
		"If writes and log syncs are slow, check the disk. If only reads are slow, ReadIndex rounds are delayed by the network or a busy peer. "+
			"If reads and writes are slow, check the CPU.",
		func(s histogram.Snapshot) histogram.Snapshot { return s })
}

func addServer(b *catalog, from Sources) {
	now := section(b, "Requests in progress",
		"The client requests that this node is currently processing.",
		one(from.KV, (*kvserver.Server).InFlight))
	now.gauge("ringfort_kv_streams", "Open client streams.",
		"The node rejects new streams at a limit of 1,024 to 16,384, which depends on its memory.",
		func(f kvserver.InFlight) float64 { return float64(f.Streams) })
	now.gauge("ringfort_kv_unary_in_flight", "Unary calls in progress.",
		"The node rejects new calls at 4096.",
		func(f kvserver.InFlight) float64 { return float64(f.Unary) })
	now.gauge("ringfort_kv_scans", "Scans in progress.",
		"The node rejects new scans at 64.",
		func(f kvserver.InFlight) float64 { return float64(f.Scans) })
	now.gauge("ringfort_kv_watches", "Watches in progress.",
		"Each counts once per shard.",
		func(f kvserver.InFlight) float64 { return float64(f.Watches) })
	now.gauge("ringfort_kv_operations_in_flight", "Stream operations that were accepted and have no response yet.",
		"If it grows under constant load, shards are responding slowly.",
		func(f kvserver.InFlight) float64 { return float64(f.Operations) })
	now.gauge("ringfort_kv_batches_in_flight", "Batches (the reads or writes of one frame for one shard) that are waiting for their shard.", "",
		func(f kvserver.InFlight) float64 { return float64(f.Batches) })
	now.gauge("ringfort_kv_request_bytes", "Memory accounted to stream operations that have no response yet.", "",
		func(f kvserver.InFlight) float64 { return float64(f.RequestBytes) })
	now.gauge("ringfort_kv_answer_bytes", "Memory of responses that are waiting to be sent.",
		"It grows when clients send requests faster than they read responses.",
		func(f kvserver.InFlight) float64 { return float64(f.AnswerBytes) })

	now.gauge("ringfort_kv_held_bytes", "Memory accounted to the requests and unread responses of all clients, including unary calls.",
		"Near --max-client-memory, the node rejects requests as overloaded. Either clients read responses too slowly or shards respond slowly.",
		func(f kvserver.InFlight) float64 { return float64(f.MemoryInUse) })

	s := section(b, "Data service",
		"Totals of the key-value gRPC service.",
		one(from.KV, (*kvserver.Server).Counters))
	s.counter("ringfort_kv_frames_total", "Request frames received from clients, including unary calls.",
		"The number of operations per frame shows how well clients batch.",
		func(c kvserver.Counters) float64 { return float64(c.Frames) })
	s.counter("ringfort_kv_operations_received_total", "Operations received from clients.", "",
		func(c kvserver.Counters) float64 { return float64(c.Operations) })
	s.counter("ringfort_kv_forwarded_total", "Unary operations forwarded to the node of the shard's leader.",
		"They come from clients that do not route requests, and each costs an extra network hop.",
		func(c kvserver.Counters) float64 { return float64(c.Forwarded) })
	s.counter("ringfort_kv_refused_overloaded_total", "Operations, calls and streams rejected because a queue was full or a limit was reached.",
		"If it rises, the node or one shard is overloaded. Check the queues of each shard.",
		func(c kvserver.Counters) float64 { return float64(c.Overloaded) })
	s.counter("ringfort_kv_refused_memory_total", "Calls and batches rejected because of --max-client-memory; included in ringfort_kv_refused_overloaded_total.",
		"If it rises, see ringfort_kv_held_bytes.",
		func(c kvserver.Counters) float64 { return float64(c.RefusedForMemory) })
	s.counter("ringfort_kv_evictions_total", "Connections, watches and open Redis transactions that were ended because a slow client held memory for too long.",
		"If it rises, look for clients that read slowly or leave transactions open, or raise --max-client-memory.",
		func(c kvserver.Counters) float64 { return float64(c.Evictions) })
	s.counter("ringfort_kv_values_shed_total", "Completed reads that failed as overloaded because their values exceeded the stream's limit for unread responses.",
		"It rises when clients read large values in large batches. ringfort_kv_operations_total counts these reads as ok.",
		func(c kvserver.Counters) float64 { return float64(c.ValuesDropped) })
	s.counter("ringfort_kv_streams_stalled_total", "Streams closed because the client did not read a response in time.",
		"If it rises, clients or their network connections are stalling.",
		func(c kvserver.Counters) float64 { return float64(c.Stalled) })
}

func addScans(b *catalog, from Sources) {
	s := section(b, "Scans",
		"Scans of this node's replicas. A client's scan counts once for each node that it reads from, or once for each shard if it reads shard by shard.",
		one(from.KV, (*kvserver.Server).Counters))
	s.counter("ringfort_kv_scans_total", "Scans started.", "",
		func(c kvserver.Counters) float64 { return float64(c.Scans) })
	s.counter("ringfort_kv_scans_failed_total", "Scans that failed with an error other than a redirect to another node.",
		"It rises when clients read slowly or disconnect. See ringfort_kv_feeds_stalled_total.",
		func(c kvserver.Counters) float64 { return float64(c.ScansFailed) })
	s.counter("ringfort_kv_scanned_keys_total", "Keys sent by scans.", "",
		func(c kvserver.Counters) float64 { return float64(c.ScanItems) })
	s.counter("ringfort_kv_scanned_bytes_total", "Bytes of keys and values sent by scans.", "",
		func(c kvserver.Counters) float64 { return float64(c.ScanBytes) })
	s.counter("ringfort_kv_scan_seeks_total", "Iterator seeks of completed scans.",
		"About one seek per key means that scans read many slots in key order, which is more expensive.",
		func(c kvserver.Counters) float64 { return float64(c.ScanSeeks) })
	s.counter("ringfort_kv_scan_examined_total", "Keys examined by completed scans, including keys that were only counted or had expired.", "",
		func(c kvserver.Counters) float64 { return float64(c.ScanExamined) })
	s.counter("ringfort_kv_feeds_stalled_total", "Scans and watches closed because the client read nothing for 30 s.",
		"If it rises, clients are stalling or spend too long between pages.",
		func(c kvserver.Counters) float64 { return float64(c.ServerStreamsStalled) })
}

func addWatches(b *catalog, from Sources) {
	s := section(b, "Watches",
		"Watches of this node's replicas. A client's watch counts once for each shard that it covers.",
		one(from.KV, (*kvserver.Server).Counters))
	s.counter("ringfort_kv_watches_total", "Watches started.",
		"If it rises quickly, clients keep restarting their watches. See ringfort_kv_watches_compacted_total and "+
			"ringfort_kv_watches_cut_off_total.",
		func(c kvserver.Counters) float64 { return float64(c.Watches) })
	s.counter("ringfort_kv_watches_compacted_total", "Watches closed or rejected because the requested changes are no longer in this node's history.",
		"It rises when watchers are slow or were disconnected for long, or when values are large. See ringfort_history_reach_seconds.",
		func(c kvserver.Counters) float64 { return float64(c.WatchesCompacted) })
	s.counter("ringfort_kv_watches_cut_off_total", "Watches closed because the replica could not confirm contact with its shard's leader for 3 s.",
		"If it rises, this node is disconnected or shards have no leader.",
		func(c kvserver.Counters) float64 { return float64(c.WatchesCutOff) })
	s.counter("ringfort_kv_watched_changes_total", "Changes sent to watches.", "",
		func(c kvserver.Counters) float64 { return float64(c.WatchChanges) })
	s.counter("ringfort_kv_watched_bytes_total", "Bytes of changes sent to watches.", "",
		func(c kvserver.Counters) float64 { return float64(c.WatchBytes) })
}
