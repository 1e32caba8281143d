package mutants

// storage has the bugs in the logs, the state, its indexes and snapshots.
var storage = []Mutant{
	{
		Name:  "intent-takes-the-newest-rules",
		Bug:   "A transaction that is resolved after an upgrade does something other than it voted for (CO1).",
		Edits: []Edit{{File: "raftstore/state/twophase.go", Old: "\td.rules = intent.Rules\n", New: ""}},
		Suite: []string{"inline"},
	},
	{
		Name:  "old-entries-write-inline-heads",
		Bug:   "A node stores a head that the other replicas of a mixed cluster do not have (CO1).",
		Edits: []Edit{{File: "internal/collection/inline.go", Old: "r.rules >= Rules5 && ", New: ""}},
		Suite: []string{"inline"},
	},
	{
		Name:  "gaps-hide-concurrent-writes",
		Bug:   "A read skips an element that was committed just before it began (GP1).",
		Edits: []Edit{{File: "raftstore/storage/statedb/gaps/view.go", Old: "cut(&v.gaps, v.unseen, end)", New: "cut(&v.gaps, end, end)"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "gaps-survive-a-snapshot",
		Bug:   "A replica skips the elements that a snapshot has put into a gap (GP1).",
		Edits: []Edit{{File: "raftstore/storage/statedb/excise.go", Old: "db.gaps.Bypass(ingest)", New: "ingest()"}},
		Suite: []string{"gap-writers"},
	},
	{
		Name:  "commits-leave-gaps-whole",
		Bug:   "A scan skips a key that was put into a known gap (GP1).",
		Edits: []Edit{{File: "raftstore/storage/statedb/gaps/cache.go", Old: "\tgaps.cutSets(commit)\n", New: ""}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "snapshots-use-newer-gaps",
		Bug:   "A snapshot lacks the keys that were deleted after it was taken (GP1).",
		Edits: []Edit{{File: "raftstore/views/scans/kept.go", Old: "iterators.Gaps = k.gaps.NewView()", New: ""}},
		Suite: []string{"scan-costs"},
	},
	{
		Name:  "table-with-a-live-key-is-dropped",
		Bug:   "A node that starts on a full disk loses the last key of a table (AD4).",
		Edits: []Edit{{File: "raftstore/storage/statedb/deadtables.go", Old: "t.Largest.UserKey) <= 0", New: "t.Largest.UserKey) < 0"}},
		Suite: []string{"dead-tables"},
	},
	{
		Name:  "index-drops-an-entry",
		Bug:   "A key that a batch reads, deletes and writes again gets no index entry, so scans leave it out.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/batch.go", Old: "Key(b.entry[:0], userKey), b.exists[:0]", New: "Key(b.entry[:0], userKey), b.exists"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-covers-a-snapshot",
		Bug:   "Slots stay covered while a snapshot replaces their keys, so scans leave the new ones out.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/index.go", Old: "if !ix.enabled.Load() {", New: "if true {"}},
		Suite: []string{"sim", "keyindex"},
	},
	{
		Name:  "index-withdrawal-not-flushed",
		Bug:   "A crash keeps an ingested snapshot and loses the withdrawal of its coverage.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/index.go", Old: "err != nil || !ix.unflushed {", New: "err != nil || true {"}},
		Suite: []string{"keyindex"},
	},
	{
		Name: "files-of-two-views-combined",
		Bug:  "A staging is continued with the files of another view, so the replica has a state that never existed (SN6).",
		Edits: []Edit{{
			File: "raftstore/snapshot/partial.go",
			Old:  "return p.view == o.View && p.source == o.Source &&",
			New:  "return p.source == o.Source &&",
		}, {
			File: "raftstore/snapshot/incoming.go",
			Old:  "in.all.bytes != bytes || got != sum {",
			New:  "got == 0 && sum == 1 {",
		}},
		Suite: []string{"snapshot"},
	},
	{
		Name: "view-outside-the-log-adopted",
		Bug:  "A leader installs a view without checking that its log has the view's index and term (SN7).",
		Edits: []Edit{{
			File: "raftstore/snapshot.go",
			Old:  "return g.Log().GetLog(index, &entry) == nil && entry.Term == term",
			New:  "return entry.Term == 0",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "append-not-synced",
		Bug:  "Entries are acknowledged before they are durable (etcd#14370, NATS 2.12.1 with its lazy fsync).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/writer.go",
			Old:  "\tb.entries += len(o.logs)\n\tb.sync = true\n",
			New:  "\tb.entries += len(o.logs)\n",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "table-synced-without-its-end",
		Bug:  "A table is synced while its end is still in a buffer, and a power cut takes what the log no longer has.",
		Edits: []Edit{{
			File: "raftstore/storage/pebblefix/tables.go",
			Old:  "\tif err := f.buffer.Flush(); err != nil {\n\t\treturn err\n\t}\n",
		}},
		Suite: []string{"tables"},
	},
	{
		Name: "term-not-synced",
		Bug:  "A term is stored, but not durably, and after a power cut the replica goes back to an earlier one (Raft §5.1; hashicorp/raft#661).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/group.go",
			Old:  "\tb.setRecord(recordKey(g.id, kindTerm), numbers(o.term))\n",
			New:  "\tb.setRecordLazily(recordKey(g.id, kindTerm), numbers(o.term))\n",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "failed-sync-acknowledged",
		Bug:  "A commit whose sync failed is answered like any other (PostgreSQL's fsyncgate; hashicorp/raft ignores what a failing disk says).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/writer.go",
			Old:  "if err := d.segments.Sync(); err != nil {",
			New:  "if err := d.segments.Sync(); err != nil && false {",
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
			Old:  "\t\"github.com/ringfort/ringfort/raftstore/storage/logstore\"\n",
			New:  "\t\"github.com/ringfort/ringfort/raftstore/storage/logstore\"\n\t\"github.com/ringfort/ringfort/raftstore/state\"\n\t\"github.com/ringfort/ringfort/raftstore/storage/statedb\"\n",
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
		Name: "shorter-log-accepted",
		Bug:  "A log whose end was damaged is taken for one that ends earlier, and acknowledged entries are lost without a word (cockroachdb/pebble#453).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/open.go",
			Old:  "func (d *DB) checkHighWater(file highWaterFile) error {\n",
			New:  "func (d *DB) checkHighWater(file highWaterFile) error {\n\tfile = highWaterFile{}\n",
		}},
		Suite: []string{"logstore", "damage"},
	},
	{
		Name:  "damaged-frame-ends-the-log",
		Bug:   "Damage in the middle of the newest segment is taken for a torn end, and the entries after it are lost (SG3).",
		Edits: []Edit{{File: "raftstore/storage/segments/frame.go", Old: "ok && f.durable > offset {", New: "ok && f.durable > len(file) {"}},
		Suite: []string{"segments"},
	},
	{
		Name:  "damaged-vote-guessed",
		Bug:   "A vote is rebuilt from its checksum, which can mistake wider damage for one flipped bit (SG8).",
		Edits: []Edit{{File: "raftstore/storage/segments/flipped.go", Old: "!ok || isHit && c.Kind != PutEntry {", New: "!ok {"}},
		Suite: []string{"segments"},
	},
	{
		Name:  "segment-freed-too-early",
		Bug:   "A segment is deleted before the truncation that emptied it is durable, so that a power cut leaves a log without its entries (SG5).",
		Edits: []Edit{{File: "raftstore/storage/segments/clean.go", Old: "if len(empty) > 0 {", New: "if len(empty) < 0 {"}},
		Suite: []string{"segments", "logstore"},
	},
	{
		Name: "conversion-ends-before-its-sync",
		Bug:  "The high-water mark names the segments before they are durable (LS4).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/convert.go",
			Old:  "errors.Join(d.copyContents(log, c), log.Close())",
			New:  "d.copyContents(log, c)",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "torn-end-stops-boot",
		Bug:  "What is counted as durable runs ahead of the disk, so that a node does not start after a power cut in the middle of an append (etcd#5230).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/writer.go",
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
}
