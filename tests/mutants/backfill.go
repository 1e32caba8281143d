package mutants

// backfill breaks the copying of history between replicas, and the deletion of its files.
var backfill = []Mutant{
	{
		Name:  "history-sent-across-a-gap",
		Bug:   "A replica sends history that is not contiguous with its present (HF4).",
		Edits: []Edit{{File: "raftstore/history/backfill/service.go", Old: "found && s.opts.Files.Floor(part.Slots, r.Version) < part.UpTo:", New: "found:"}},
		Suite: []string{"backfill"},
	},
	{
		Name:  "history-sent-to-a-former-member",
		Bug:   "A replica that a repair gave up joins its discarded history to the shard's (HF4).",
		Edits: []Edit{{File: "raftstore/history/backfill/service.go", Old: "return uint64(m.ID) == req.GetReceiver()", New: "return true"}},
		Suite: []string{"backfill"},
	},
	{
		Name:  "trimmed-history-fetched-again",
		Bug:   "A node whose free space varies keeps fetching and deleting the same file.",
		Edits: []Edit{{File: "raftstore/history/backfill/schedule.go", Old: "s.fetched.add(part, now)", New: ""}},
		Suite: []string{"backfill"},
	},
	{
		Name:  "quarantined-history-is-kept",
		Bug:   "A file that a quarantined replica shares with a sound one stays in use (HF5).",
		Edits: []Edit{{File: "raftstore/history/keeper/prune.go", Old: "slices.ContainsFunc(o.Quarantined, slots.Overlaps) || ", New: ""}},
		Suite: []string{"history-recording"},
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
		Name:  "fast-clock-looks-like-a-rollback",
		Bug:   "A restored node whose clock is ahead discards a sound history whenever it is elected (HF3).",
		Edits: []Edit{{File: "raftstore/group/discard.go", Old: "started := now - ", New: "started := g.env.Clock.WallMicros() - "}},
		Suite: []string{"history-recording"},
	},
	{
		Name:  "restart-forgets-a-rollback",
		Bug:   "After another start, the first write of a shard covers the versions of lost writes (HF3).",
		Edits: []Edit{{File: "raftstore/history/store.go", Old: "err = s.loadLostMark()", New: ""}},
		Suite: []string{"history-files"},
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
		Edits: []Edit{{File: "node/controller/history.go", Old: "time.Since(w.advanced) < historyStall", New: "false"}},
		Suite: []string{"history-moves"},
	},
}
