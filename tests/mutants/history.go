package mutants

// history has the bugs in the history of changes and the watches that read it.
var history = []Mutant{
	{
		Name:  "history-sent-across-a-gap",
		Bug:   "A replica sends history that is not contiguous with its present (HF4).",
		Edits: []Edit{{File: "raftstore/history/backfill/service.go", Old: "found && s.opts.Files.Floor(part.Slots, r.Version) < part.UpTo:", New: "found:"}},
		Suite: []string{"backfill"},
	},
	{
		Name:  "history-covers-a-rollback",
		Bug:   "The files cover the versions of the writes that an old data directory lacks (HF3).",
		Edits: []Edit{{File: "raftstore/history/keeper/prune.go", Old: "MarkLost(k.opts.Clock.WallMicros())", New: "MarkLost(0)"}},
		Suite: []string{"history-recording"},
	},
	{
		Name:  "rollback-keeps-lost-tokens",
		Bug:   "A watch continues from a write that an old data directory has lost (V1).",
		Edits: []Edit{{File: "raftstore/group/leadership.go", Old: "!g.discardRolledBack(t) || ", New: ""}},
		Suite: []string{"history-recording"},
	},
	{
		Name:  "lost-node-keeps-its-history",
		Bug:   "A node that returns after a lossy recovery keeps the discarded writes in its files (HF5).",
		Edits: []Edit{{File: "raftstore/prunehistory.go", Old: "return s.keeper.Prune(s.slotOwners(stored.Records))", New: "return stored.Damage"}},
		Suite: []string{"history-moves"},
	},
	{
		Name:  "move-does-not-wait-for-history",
		Bug:   "A move removes the last replica that has the history (HF6).",
		Edits: []Edit{{File: "node/control/controller/history.go", Old: "time.Since(w.advanced) < historyStall", New: "false"}},
		Suite: []string{"history-moves"},
	},
	{
		Name:  "mirror-publishes-unchecked",
		Bug:   "A mirror publishes the changes of several shards although a check has found that it lacks some (WH11).",
		Edits: []Edit{{File: "client/mirror/moment.go", Old: "f.keys, d.position); err != nil {", New: "f.keys, d.position); err != nil && !isOutdated(err) {"}},
		Suite: []string{"mirror"},
	},
	{
		Name:  "mirror-publishes-each-part",
		Bug:   "A mirror publishes each shard's part of a transaction when it arrives (WH11).",
		Edits: []Edit{{File: "client/mirror/follower.go", Old: "if changed && !f.needsCheck(ch) {", New: "if changed {"}},
		Suite: []string{"mirror"},
	},
	{
		Name: "watch-resumes-one-late",
		Bug:  "A watch that is taken up again begins one change too late (etcd#15220, #18089).",
		Edits: []Edit{{
			File: "raftstore/history/changes/buffer.go",
			Old:  "\trd.next = b.mu.first + uint64(n)\n",
			New:  "\tif rd.next = b.mu.first + uint64(n); rd.upTo > b.mu.floor && n < len(b.mu.entries) {\n\t\trd.next++\n\t}\n",
		}},
		Suite: []string{"changes", "sim"},
	},
	{
		Name: "watch-forgets-in-silence",
		Bug:  "Changes that are not remembered any more are left out of a watch without a word (etcd#17529, #19179: lost at compaction).",
		Edits: []Edit{{
			File: "raftstore/history/changes/buffer.go",
			Old:  "\t\tb.mu.floor = e.last()\n",
			New:  "",
		}},
		Suite: []string{"changes"},
	},
	{
		Name: "watch-misses-a-snapshot",
		Bug:  "A replica that installed a snapshot goes on with its watches as if it had seen what led to it (Consul#7939).",
		Edits: []Edit{{
			File: "raftstore/history/changes/buffer.go",
			Old:  "\tb.mu.floor, b.mu.last = last, last\n\tb.wakeLocked()",
			New:  "\tb.mu.last = last\n\tb.wakeLocked()",
		}},
		Suite: []string{"changes", "rules"},
	},
	{
		Name: "watch-tears-groups",
		Bug:  "Changes of one transaction arrive in several pieces, so that a watcher sees half of it (etcd#20221, #15271).",
		Edits: []Edit{{
			File: "node/data/watchhub/set.go",
			Old:  "changes[n].Version == changes[0].Version {",
			New:  "changes[n].Version < changes[0].Version {",
		}},
		Suite: []string{"kvserver", "sim"},
	},
	{
		Name:  "flush-skips-history-sync",
		Bug:   "The state is flushed before its history is durable, so a power cut leaves a gap (HF2).",
		Edits: []Edit{{File: "raftstore/storage/statedb/beforeflush.go", Old: "fs.begun.Store(true)", New: "fs.begun.Store(false)"}},
		Suite: []string{"history-recording"},
	},
	{
		Name:  "history-file-not-synced",
		Bug:   "A history file is never synced (HF2).",
		Edits: []Edit{{File: "raftstore/history/writer.go", Old: "return w.out.SyncData()", New: "return nil"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "history-name-not-synced",
		Bug:   "The name of a new history file is not synced (HF2).",
		Edits: []Edit{{File: "raftstore/history/recorder.go", Old: "if r.created {", New: "if false {"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "history-skips-a-frame",
		Bug:   "A reader passes a missing frame without noticing (HF1).",
		Edits: []Edit{{File: "raftstore/history/frame.go", Old: "if !f.follows(previous) {", New: "if false {"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "purge-without-flush",
		Bug:   "After a complete purge and a power cut, a weak read returns a deleted value (HF10).",
		Edits: []Edit{{File: "raftstore/group/applied/durable.go", Old: "err = a.engine.FlushWithin(ctx)", New: "err = ctx.Err()"}},
		Suite: []string{"services"},
	},
	{
		Name:  "watch-starts-before-a-gap",
		Bug:   "A watch is served from before a gap, where the history may have been discarded (HF1).",
		Edits: []Edit{{File: "node/data/watchhub/history.go", Old: "c.version >= floor", New: "true"}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "watch-progress-passes-pages",
		Bug:   "Progress ignores the watches that wait for a page (WH2).",
		Edits: []Edit{{File: "node/data/watchhub/stream.go", Old: "slices.Concat(s.behind, s.pager.waiting)", New: "slices.Concat(s.behind)"}},
		Suite: []string{"watchhub"},
	},
}
