package mutants

// fullDisks: what gives a full disk a way out.
var fullDisks = []Mutant{
	{
		Name:  "critical-disk-stops-consumers",
		Bug:   "A worker that restarts on a critical disk gets OOM instead of BUSYGROUP.",
		Edits: []Edit{{File: "raftstore/admission/space.go", Old: "effect == Moves && op.OnMetadata()", New: "false"}},
		Suite: []string{"low-space"},
	},
	{
		Name:  "popped-jobs-keep-their-space",
		Bug:   "The copy of a large popped element stays for minutes, so draining a queue frees no space (RS7).",
		Edits: []Edit{{File: "raftstore/state/spill.go", Old: "if m.rules >= Rules5 {", New: "if false {"}},
		Suite: []string{"liveness", "stored-growth"},
	},
	{
		Name:  "reads-store-their-replies",
		Bug:   "A transaction that only reads writes its reply to every replica's disk (RS7).",
		Edits: []Edit{{File: "raftstore/state/spill.go", Old: " || m.rereads(op)", New: ""}},
		Suite: []string{"stored-growth"},
	},
	{
		Name:  "pops-are-not-paced",
		Bug:   "Workers write copies faster than compactions free them, and fill a low disk (AD1).",
		Edits: []Edit{{File: "raftstore/admission/space.go", Old: "!r.node.hasCopyBudget()", New: "false"}},
		Suite: []string{"admission"},
	},
	{
		Name:  "growth-is-not-checked",
		Bug:   "A producer fills a low disk with transactions that also name a removal (AD2).",
		Edits: []Edit{{File: "raftstore/state/decide.go", Old: "op.Measured && !d.growth().Fits()", New: "false"}},
		Suite: []string{"stored-growth"},
	},
	{
		Name:  "summed-growth-is-not-checked",
		Bug:   "A producer fills a low disk with transactions over several shards (AD2).",
		Edits: []Edit{{File: "raftstore/txn/attempt.go", Old: "a.plan.grows() {", New: "false {"}},
		Suite: []string{"low-space"},
	},
	{
		Name:  "puts-fill-needed-followers",
		Bug:   "A leader with space fills its followers until they cannot take deletes (AD3).",
		Edits: []Edit{{File: "raftstore/admission/space.go", Old: "return max(level, diskspace.Low)", New: "return level"}},
		Suite: []string{"admission"},
	},
	{
		Name:  "compactions-pause-in-the-reserve",
		Bug:   "A node that holds mostly deleted data cannot free it (AD4).",
		Edits: []Edit{{File: "raftstore/diskspace/fs.go", Old: "category == compactionCategory", New: "false"}},
		Suite: []string{"diskspace"},
	},
	{
		Name:  "table-with-a-live-key-is-dropped",
		Bug:   "A node that starts on a full disk loses the last key of a table (AD4).",
		Edits: []Edit{{File: "raftstore/statedb/deadtables.go", Old: "t.Largest.UserKey) <= 0", New: "t.Largest.UserKey) < 0"}},
		Suite: []string{"dead-tables"},
	},
	{
		Name:  "compaction-skips-deleted-lists",
		Bug:   "A manual compaction succeeds without freeing a collection that was just deleted (MT4).",
		Edits: []Edit{{File: "raftstore/compaction/compaction.go", Old: "c.awaitReclaimed(ctx);", New: "ctx.Err();"}},
		Suite: []string{"full-disk"},
	},
	{
		Name:  "faulty-command-stops-the-node",
		Bug:   "One inconsistent collection stops all nodes of its shard, at every start (CO5).",
		Edits: []Edit{{File: "raftstore/state/collections.go", Old: "return nil, Faulted, nil", New: "return nil, Faulted, err"}},
		Suite: []string{"stored-growth"},
	},
	{
		Name:  "critical-disk-locks-out-operators",
		Bug:   "Nobody can change users, settings or members on a critical disk (AD5).",
		Edits: []Edit{{File: "raftstore/admission/space.go", Old: "case r.shard == shardmap.SystemShard:", New: "case r.shard == shardmap.SystemShard && level < diskspace.Critical:"}},
		Suite: []string{"critical-disks"},
	},
	{
		Name:  "system-budget-is-unbounded",
		Bug:   "Changes of users use up the reserve of a critical disk at any rate (AD5).",
		Edits: []Edit{{File: "raftstore/admission/system.go", Old: "if level < diskspace.Critical {", New: "if level <= diskspace.Critical {"}},
		Suite: []string{"admission"},
	},
	{
		Name:  "moved-replica-keeps-a-full-disk",
		Bug:   "A node without room for a flush never deletes a replica that has moved away (AD5).",
		Edits: []Edit{{File: "raftstore/storage/flush.go", Old: "defer e.space.ForceFlushes()()", New: ""}},
		Suite: []string{"critical-disks"},
	},
	{
		Name:  "revocation-is-not-saved-again",
		Bug:   "A node whose disk was full restarts with the users from before a revocation (AD5).",
		Edits: []Edit{{File: "node/auth/table.go", Old: "retry = time.After(identity.SaveRetry)", New: "retry = nil"}},
		Suite: []string{"critical-disks"},
	},
	{
		Name:  "backup-lease-uses-up-the-ballast",
		Bug:   "After some hours on a full disk, the renewals of a lease leave no room for deletes (AD5).",
		Edits: []Edit{{File: "raftstore/admission/system.go", Old: "renews && !r.node.opts.Disk.TakesRenewal()", New: "renews && false"}},
		Suite: []string{"critical-disks"},
	},
	{
		Name:  "inodes-are-not-space",
		Bug:   "A node without inodes reports that its disk is fine (AD6).",
		Edits: []Edit{{File: "raftstore/diskspace/guard.go", Old: "max(byBytes, g.inodes.Load().Level)", New: "byBytes"}},
		Suite: []string{"diskspace"},
	},
	{
		Name:  "reserved-inodes-are-kept",
		Bug:   "A log cannot be created although inodes are reserved for it (AD6).",
		Edits: []Edit{{File: "raftstore/diskspace/expendable.go", Old: "&& g.releaseSpares()", New: "&& false"}},
		Suite: []string{"diskspace"},
	},
	{
		Name:  "history-keeps-its-inodes",
		Bug:   "The history files make a disk low by their number (HF7).",
		Edits: []Edit{{File: "raftstore/logs/flusher.go", Old: "f.shedHistoryForInodes()", New: ""}},
		Suite: []string{"critical-disks"},
	},
	{
		Name:  "low-disk-keeps-no-history",
		Bug:   "One crash on low disks leaves a gap in the recording (AD7).",
		Edits: []Edit{{File: "raftstore/diskspace/expendable.go", Old: "min(free/2, l.floor)", New: "0"}},
		Suite: []string{"critical-disks"},
	},
	{
		Name:  "backup-retains-a-full-disk",
		Bug:   "A backup keeps deletes from freeing a full disk (AD7).",
		Edits: []Edit{{File: "raftstore/cut/cut.go", Old: "ZombieSize > disk.Free/4", New: "ZombieSize > disk.Total"}},
		Suite: []string{"critical-disks"},
	},
}
