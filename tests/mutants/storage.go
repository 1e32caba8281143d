package mutants

// storage: logs, state and snapshots through power cuts and damage.
var storage = []Mutant{
	{
		Name: "append-not-synced",
		Bug:  "Entries are acknowledged before they are durable (etcd#14370, NATS 2.12.1 with its lazy fsync).",
		Edits: []Edit{{
			File: "raftstore/logstore/writer.go",
			Old:  "\tb.entries += len(o.logs)\n\tb.sync = true\n",
			New:  "\tb.entries += len(o.logs)\n",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "table-synced-without-its-end",
		Bug:  "A table is synced while its end is still in a buffer, and a power cut takes what the log no longer has.",
		Edits: []Edit{{
			File: "raftstore/pebblefix/tables.go",
			Old:  "\tif err := f.buffer.Flush(); err != nil {\n\t\treturn err\n\t}\n",
		}},
		Suite: []string{"tables"},
	},
	{
		Name: "term-not-synced",
		Bug:  "A term is stored, but not durably, and after a power cut the replica goes back to an earlier one (Raft §5.1; hashicorp/raft#661).",
		Edits: []Edit{{
			File: "raftstore/logstore/group.go",
			Old:  "\tb.setRecord(recordKey(g.id, kindTerm), numbers(o.term))\n",
			New:  "\tb.setRecordLazily(recordKey(g.id, kindTerm), numbers(o.term))\n",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "failed-sync-acknowledged",
		Bug:  "A commit whose sync failed is answered like any other (PostgreSQL's fsyncgate; hashicorp/raft ignores what a failing disk says).",
		Edits: []Edit{{
			File: "raftstore/logstore/writer.go",
			Old:  "\t// Pebble reports a failed sync to its logger and then returns nil.\n\treturn d.alive()\n",
			New:  "\treturn true\n",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "log-cut-before-flush",
		Bug:  "The log is cut up to what is applied instead of what is durable, and a crash leaves a hole between state and log (cockroachdb#114191).",
		Edits: []Edit{{
			File: "raftstore/group/raftlog.go",
			Old:  "applied, found, err := g.engine.DurableApplied(g.shard, g.Record().Arc.From)",
			New:  "applied, found, err := state.LoadApplied(statedb.Read(g.engine.State()), g.Record().Arc.From)",
		}, {
			File: "raftstore/group/raftlog.go",
			Old:  "\t\"github.com/ringfort/ringfort/raftstore/logstore\"\n",
			New:  "\t\"github.com/ringfort/ringfort/raftstore/logstore\"\n\t\"github.com/ringfort/ringfort/raftstore/state\"\n\t\"github.com/ringfort/ringfort/raftstore/statedb\"\n",
		}},
		Suite: []string{"snapshots", "sim"},
	},
	{
		Name: "applied-index-lags",
		Bug:  "The applied index is not written with every effect, so that entries are applied once more after a crash (etcd 3.5.0 to 3.5.2, rqlite#2747, #2759).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "if m.err != nil || m.sealed || m.position.Index == m.written.Index {",
			New:  "if m.err != nil || m.sealed || m.position.Index == m.written.Index || m.position.Index%8 != 0 {",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "ingest-logged-first",
		Bug:  "A snapshot's index is in the log before its state is in the state database, and a crash between leaves them apart (canonical/raft#199).",
		Edits: []Edit{
			{
				File: "raftstore/group/snapshot.go",
				Old:  "\tg.env.Failpoints.Hit(failpoint.IngestFlushed)\n",
				New:  "\tif err := g.engine.Log().FinishIngest(group); err != nil {\n\t\treturn err\n\t}\n\tg.env.Failpoints.Hit(failpoint.IngestFlushed)\n",
			},
			{
				File: "raftstore/group/snapshot.go",
				Old:  "\tif err := g.engine.Log().FinishIngest(group); err != nil {\n\t\tg.engine.Fatal(",
				New:  "\tif err != nil {\n\t\tg.engine.Fatal(",
			},
		},
		Suite: []string{"snapshots"},
	},
	{
		Name: "snapshot-steps-back",
		Bug:  "A snapshot that came late is installed over newer state (hashicorp/raft compares nothing; cockroachdb#36611).",
		Edits: []Edit{{
			File: "raftstore/group/snapshot.go",
			Old:  "\thas := g.applied.Current().Index\n",
			New:  "\thas := uint64(0)\n\tterm++\n",
		}},
		Suite: []string{"snapshots", "rules"},
	},
	{
		Name: "pins-do-not-hold",
		Bug:  "The log is cut past what a follower needs after its snapshot, which needs another one then, for ever (hashicorp/raft#212, #697).",
		Edits: []Edit{{
			File: "raftstore/logstore/truncate.go",
			Old:  "\tfor _, p := range g.pins {\n\t\tupTo = min(upTo, max(p.index, 1)-1)\n\t}\n",
			New:  "",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "followers-retain-no-log",
		Bug:  "Only the leader retains the log that a member needs, so an election during an outage costs a snapshot of the whole shard.",
		Edits: []Edit{{
			File: "raftstore/transport/group.go",
			Old:  "\tg.SetRetainFrom(a.GetRetainFrom())\n",
			New:  "\tg.SetRetainFrom(0)\n",
		}},
		Suite: []string{"retention"},
	},
	{
		Name: "shorter-log-accepted",
		Bug:  "A log whose end was damaged is taken for one that ends earlier, and acknowledged entries are lost without a word (cockroachdb/pebble#453).",
		Edits: []Edit{{
			File: "raftstore/logstore/open.go",
			Old:  "if err := d.checkHighWater(file); err != nil {",
			New:  "if err := d.checkHighWater(highWaterFile{}); err != nil {",
		}},
		Suite: []string{"logstore", "damage"},
	},
	{
		Name: "torn-end-stops-boot",
		Bug:  "What is counted as durable runs ahead of the disk, so that a node does not start after a power cut in the middle of an append (etcd#5230).",
		Edits: []Edit{{
			File: "raftstore/logstore/writer.go",
			Old:  "\tb.entries += len(o.logs)\n\tb.sync = true\n",
			New: `	b.entries += len(o.logs)
	b.sync, b.writeHighWater = true, true
	ahead := Group{id: g.id, state: *s}
	ahead.state.last, ahead.state.lastTerm = o.logs[len(o.logs)-1].Index, o.logs[len(o.logs)-1].Term
	g.db.highWater.note(&ahead)
	if err := g.db.highWater.write(); err != nil {
		return err
	}
`,
		}},
		Suite: []string{"logstore", "sim"},
	},
	{
		Name: "cut-looks-like-a-loss",
		Bug:  "A follower that gave up a stale end of its log is taken for one that lost it, and does not start any more (rule L3, the other side of pebble#453).",
		Edits: []Edit{{
			File: "raftstore/logstore/writer.go",
			Old:  "\tif err := g.db.highWater.lowerLast(g, from-1, term); err != nil {\n\t\treturn err\n\t}\n",
			New:  "",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "snapshot-unchecked",
		Bug:  "A file of a snapshot that arrives damaged is installed, so that one flipped bit spreads (NATS, TigerBeetle's fault model).",
		Edits: []Edit{{
			File: "raftstore/snapshot/incoming.go",
			Old:  "got := crc32.Checksum(data, castagnoli); got != crc {",
			New:  "got := crc32.Checksum(data, castagnoli); got == 0 && crc == 1 {",
		}, {
			File: "raftstore/snapshot/incoming.go",
			Old:  "if got := in.sum.Sum64(); in.bytes != bytes || got != sum {",
			New:  "if got := in.sum.Sum64(); in.bytes != bytes && got != sum {",
		}},
		Suite: []string{"snapshot", "transport"},
	},
	{
		Name: "directory-not-synced",
		Bug:  "The parent of a new data directory is not synced, and a power cut takes the whole store (our own).",
		Edits: []Edit{{
			File: "internal/durable/durable.go",
			Old:  "\tfor _, parent := range parents {\n",
			New:  "\tfor _, parent := range parents[:0] {\n",
		}},
		Suite: []string{"snapshots", "logstore", "sim"},
	},
	{
		Name:  "reservation-holds-up-the-log",
		Bug:   "All groups of a node wait for one that has reserved a place in a batch and does not come.",
		Edits: []Edit{{File: "raftstore/logstore/reservation.go", Old: "time.After(reservationTimeout - ", New: "time.After(time.Hour - "}},
		Suite: []string{"logstore"},
	},
	{
		Name:  "refused-compaction-is-forgotten",
		Bug:   "A compaction that is refused during an offer waits until the next flush.",
		Edits: []Edit{{File: "raftstore/pebblefix/scheduler.go", Old: "waiting, _ = s.db.GetWaitingCompaction()", New: "waiting = false"}},
		Suite: []string{"compaction-scheduler"},
	},
	{
		Name:  "compaction-offer-after-close",
		Bug:   "The scheduler calls a database that has been closed.",
		Edits: []Edit{{File: "raftstore/pebblefix/scheduler.go", Old: "\ts.offers.Wait()\n", New: ""}},
		Suite: []string{"compaction-scheduler"},
	},
	{
		Name:  "compaction-pause-never-ends",
		Bug:   "Nothing restarts compactions after the pause for a damaged table.",
		Edits: []Edit{{File: "raftstore/pebblefix/scheduler.go", Old: "s.resume.Reset(d)", New: "s.resume.Stop()"}},
		Suite: []string{"compaction-scheduler"},
	},
	{
		Name:  "compaction-end-offers-nothing",
		Bug:   "A backlog of compactions advances only with flushes.",
		Edits: []Edit{{File: "raftstore/pebblefix/scheduler.go", Old: "\tc.scheduler.startOffer()\n", New: ""}},
		Suite: []string{"compaction-scheduler"},
	},
}
