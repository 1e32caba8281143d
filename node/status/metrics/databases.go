package metrics

import (
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/storage"
)

func addDatabases(b *catalog, from Sources) {
	read := func(s *raftstore.Store) storage.Databases { return s.Databases(sampleTimeout) }
	both := section(b, "Pebble databases",
		"Each node has two databases: state holds the data in Pebble, and log holds the Raft logs. The segment files of the log "+
			"count as a write-ahead log, without tables or memtables. During a disk stall, these metrics keep their last sampled values.",
		rows(from.Store, func(s *raftstore.Store) []row[*pebble.Metrics] {
			d := read(s)
			rows := []row[*pebble.Metrics]{{[]string{"state"}, d.State}}
			if d.Log != nil {
				rows = append(rows, row[*pebble.Metrics]{[]string{"log"}, d.Log})
			}
			return rows
		}), "db")
	gauge := func(name, help, look string, read func(*pebble.Metrics) float64) {
		both.gauge("ringfort_pebble_"+name, help, look, read)
	}
	counter := func(name, help, look string, read func(*pebble.Metrics) float64) {
		both.counter("ringfort_pebble_"+name, help, look, read)
	}
	gauge("disk_bytes", "Size of all files of the database.",
		"If it grows faster than the data, compactions are not keeping up.",
		func(m *pebble.Metrics) float64 { return float64(storage.DiskBytes(m)) })
	gauge("tables", "SSTables on disk.", "",
		func(m *pebble.Metrics) float64 { return float64(m.Total().TablesCount) })
	gauge("l0_sublevels", "Sublevels of level 0. A read may have to check each of them.",
		"Flow control holds the state database near 11 when writes are as fast as compactions allow.",
		func(m *pebble.Metrics) float64 { return float64(m.Levels[0].Sublevels) })
	gauge("l0_tables", "SSTables in level 0.", "",
		func(m *pebble.Metrics) float64 { return float64(m.Levels[0].TablesCount) })
	gauge("read_amplification", "SSTables that a read may have to check.", "",
		func(m *pebble.Metrics) float64 { return float64(m.ReadAmp()) })
	gauge("compaction_debt_bytes", "Estimated bytes that remain to be compacted.",
		"If it keeps growing, the disk is too slow for the load.",
		func(m *pebble.Metrics) float64 { return float64(m.Compact.EstimatedDebt) })
	gauge("compactions_in_progress", "Compactions in progress.", "",
		func(m *pebble.Metrics) float64 { return float64(m.Compact.NumInProgress) })
	counter("compactions_total", "Compactions.", "",
		func(m *pebble.Metrics) float64 { return float64(m.Compact.Count) })
	counter("compactions_failed_total", "Failed compactions.",
		"The node's log has the error.",
		func(m *pebble.Metrics) float64 { return float64(m.Compact.FailedCount) })
	counter("compacted_bytes_total", "Bytes written by compactions.",
		"Compacted plus flushed bytes, divided by written bytes, is the write amplification.",
		func(m *pebble.Metrics) float64 { return float64(m.Total().TableBytesCompacted) })
	counter("flushes_total", "Memtable flushes.", "",
		func(m *pebble.Metrics) float64 { return float64(m.Flush.Count) })
	counter("flushed_bytes_total", "Bytes written by flushes.",
		"",
		func(m *pebble.Metrics) float64 { return float64(m.Levels[0].TableBytesFlushed) })
	counter("ingested_bytes_total", "Bytes of ingested SSTables.",
		"They come from replicas that were received as snapshots.",
		func(m *pebble.Metrics) float64 { return float64(m.Total().TableBytesIngested) })
	gauge("memtable_bytes", "Memory used by memtables.", "",
		func(m *pebble.Metrics) float64 { return float64(m.MemTable.Size) })
	gauge("memtables", "Number of memtables.",
		"Near 4, writes are about to stall until a flush completes.",
		func(m *pebble.Metrics) float64 { return float64(m.MemTable.Count) })
	gauge("snapshots", "Open Pebble snapshots, which keep old versions on disk.",
		"If it stays above 0, a reader is scanning a whole shard or has not released its snapshot.",
		func(m *pebble.Metrics) float64 { return float64(m.Snapshots.Count) })
	gauge("wal_bytes", "Size of the write-ahead log files, including those kept for reuse. The state database has none.", "",
		func(m *pebble.Metrics) float64 { return float64(m.WAL.PhysicalSize) })
	counter("wal_written_bytes_total", "Bytes written to the write-ahead log.", "",
		func(m *pebble.Metrics) float64 { return float64(m.WAL.BytesWritten) })

	shared := section(b, "Block cache and sampling",
		"The block cache of the state database, and the age of the values in this and the previous section.",
		one(from.Store, read))
	shared.gauge("ringfort_pebble_block_cache_bytes", "Size of the blocks in the block cache.", "",
		func(d storage.Databases) float64 { return float64(d.State.BlockCache.Size) })
	shared.counter("ringfort_pebble_block_cache_hits_total", "Block cache hits.", "",
		func(d storage.Databases) float64 { return float64(d.State.BlockCache.Hits) })
	shared.counter("ringfort_pebble_block_cache_misses_total", "Block cache misses.",
		"If there are many per read, a larger --cache-size would help.",
		func(d storage.Databases) float64 { return float64(d.State.BlockCache.Misses) })
	shared.gauge("ringfort_pebble_sample_age_seconds", "Age of the last sample of Pebble's metrics.",
		"Above a few seconds, a disk stall is blocking Pebble.",
		func(d storage.Databases) float64 { return math.Max(0, time.Since(d.At).Seconds()) })
}

func addDisk(b *catalog, from Sources) {
	s := section(b, "Disk",
		"The disk that holds the data directory. The node checks the free space every second and as it writes.",
		one(from.Store, (*raftstore.Store).Disk))
	space := func(read func(raftstore.Disk) uint64) func(raftstore.Disk) float64 {
		return func(d raftstore.Disk) float64 {
			if !d.Space.Known {
				return math.NaN()
			}
			return float64(read(d))
		}
	}
	s.gauge("ringfort_disk_silent", "1 while log syncs are stalled. The replicas on this node then step down wherever other nodes can lead.",
		"If other nodes can take over, the process exits unless the disk recovers within seconds.",
		func(d raftstore.Disk) float64 { return truth(d.LogStalled) })
	s.gauge("ringfort_disk_silent_replicas", "Replicas that have stepped down because of a disk stall.", "",
		func(d raftstore.Disk) float64 { return float64(d.MutedReplicas) })
	s.counter("ringfort_disk_silences_total", "Disk stalls: times that the log stalled, or that one replica could not apply entries.",
		"If it rises, repeated disk stalls are delaying writes or causing leader changes.",
		func(d raftstore.Disk) float64 { return float64(d.Stalls) })
	s.gauge("ringfort_disk_space_level", "Disk space state: 0 is normal, 1 is low and 2 is critical.",
		"At 1, the node rejects puts. At 2, it also rejects most deletes, and its followers decline log entries.",
		func(d raftstore.Disk) float64 { return float64(d.Space.Level) })
	s.gauge("ringfort_disk_free_bytes", "Free disk space, plus the change history, minus the space needed to restore the ballast; absent if the file system does not report it.",
		"Add or free disk space before it falls to ringfort_disk_low_bytes.",
		space(func(d raftstore.Disk) uint64 { return d.Space.Free }))
	s.gauge("ringfort_disk_low_bytes", "Free disk space below which puts are rejected.", "",
		space(func(d raftstore.Disk) uint64 { return d.Space.LowAt }))
	inodes := func(d raftstore.Disk, count uint64) float64 {
		if !d.Space.Inodes.Known {
			return math.NaN()
		}
		return float64(count)
	}
	s.gauge("ringfort_disk_free_inodes", "Files that the disk can still hold; absent if the file system reports no limit.",
		"Delete the files of other programs before it falls to ringfort_disk_low_inodes.",
		func(d raftstore.Disk) float64 { return inodes(d, d.Space.Inodes.Free) })
	s.gauge("ringfort_disk_low_inodes", "Free inodes below which puts are rejected.", "",
		func(d raftstore.Disk) float64 { return inodes(d, d.Space.Inodes.LowAt) })
	s.gauge("ringfort_disk_size_bytes", "Size of the disk.", "",
		space(func(d raftstore.Disk) uint64 { return d.Space.Total }))
	s.gauge("ringfort_disk_ballast_bytes", "Current size of the ballast file.",
		"If it is 0 although a ballast is configured, the disk was full and has no room to recreate the file yet.",
		space(func(d raftstore.Disk) uint64 { return d.Space.Ballast }))
	s.counter("ringfort_disk_full_writes_total", "Writes that hit a full disk and were retried after the ballast was deleted.",
		"If it rises, other processes are filling the disk or the space thresholds are too low.",
		func(d raftstore.Disk) float64 { return float64(d.Space.FullHits) })
	s.counter("ringfort_disk_tables_refused_total", "SSTable writes rejected to protect the last reserve of disk space.",
		"If it rises, flushes and compactions have stopped.",
		func(d raftstore.Disk) float64 { return float64(d.Space.TablesRefused) })
	s.counter("ringfort_disk_declined_appends_total", "Appends from leaders on other nodes that were declined for lack of disk space, beyond the write budget or near a write stall.",
		"If it rises, the replicas on this node are falling behind.",
		func(d raftstore.Disk) float64 { return float64(d.DeclinedAppends) })
}

func addDatabaseEvents(b *catalog, from Sources) {
	s := section(b, "Pebble events",
		"Events that Pebble reports for each database. These metrics stay current during a disk stall.",
		rows(from.Store, func(s *raftstore.Store) []row[dbevents.Events] {
			log, state := s.DatabaseEvents()
			return []row[dbevents.Events]{{[]string{"log"}, log}, {[]string{"state"}, state}}
		}), "db")
	s.counter("ringfort_pebble_disk_slow_total", "Disk operations that took longer than one second, including those still in progress.",
		"If it rises, the disk is too slow. A stall of 2 s makes leaders step down.",
		func(e dbevents.Events) float64 { return float64(e.DiskSlow) })
	s.counter("ringfort_pebble_write_stalls_total", "Write stalls, in which Pebble blocks all writes until flushes or compactions catch up.",
		"A stall pauses all shards. The disk is too slow for the load.",
		func(e dbevents.Events) float64 { return float64(e.Stalls) })
	s.counter("ringfort_pebble_write_stall_seconds_total", "Time spent in write stalls, including the current one.", "",
		func(e dbevents.Events) float64 { return e.Stalled.Seconds() })
	s.gauge("ringfort_pebble_write_stalled", "1 during a write stall.", "",
		func(e dbevents.Events) float64 { return truth(e.Stalling) })
	s.counter("ringfort_pebble_corruptions_total", "Detected data corruptions. Each read of a corrupt SSTable counts.",
		"Any increase points to a faulty disk or faulty memory. See ringfort_raft_replicas_quarantined.",
		func(e dbevents.Events) float64 { return float64(e.Corruptions) })
	s.counter("ringfort_pebble_background_errors_total", "Failed flushes and compactions, including those that ran out of disk space.",
		"The node's log has the error.",
		func(e dbevents.Events) float64 { return float64(e.BackgroundErrors) })
}
