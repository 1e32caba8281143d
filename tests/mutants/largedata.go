package mutants

// largeData: the shortcuts that verifications, index builds, scans and flushes take with much data.
var largeData = []Mutant{
	{
		Name:  "verify-floods-a-node",
		Bug:   "A verification queues all shards on a node at once.",
		Edits: []Edit{{File: "cluster/verify/queues.go", Old: "q[r.NodeID] > RangesPerNode", New: "false"}},
		Suite: []string{"verify-passes"},
	},
	{
		Name:  "index-check-ignores-its-seed",
		Bug:   "Every verification samples the same keys, so the others are never checked.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/check.go", Old: "(c.keys+c.seed)", New: "c.keys"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-build-ends-after-a-run",
		Bug:   "Slots are covered although only their first run was written.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/run.go", Old: "return from, err", New: "return nil, err"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-run-keeps-deleted-keys",
		Bug:   "A key that is deleted during a run leaves an entry behind.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/batch.go", Old: "b.deleted.Load().add(userKey)", New: ""}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-build-never-rests",
		Bug:   "The builder takes a whole processor from clients.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/walk.go", Old: "!ix.opts.Idle()", New: "false"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "scan-exceeds-its-loan",
		Bug:   "A merge of long keys holds more than it has borrowed.",
		Edits: []Edit{{File: "raftstore/state/scan/loan.go", Old: " || s.walk.held() > s.loan.bytes", New: ""}},
		Suite: []string{"scan"},
	},
	{
		Name:  "scan-keeps-a-recalled-loan",
		Bug:   "A scan keeps memory that other clients need.",
		Edits: []Edit{{File: "raftstore/state/scan/scan.go", Old: "s.loan.from.Recalled()", New: "false"}},
		Suite: []string{"scan"},
	},
	{
		Name:  "scan-repeats-its-merge",
		Bug:   "A scan that returns to the index repeats the keys of its merge.",
		Edits: []Edit{{File: "raftstore/state/scan/loan.go", Old: "s.done = !s.spec.skipPast(s.last)", New: ""}},
		Suite: []string{"scan"},
	},
	{
		Name:  "prefetch-skips-keys",
		Bug:   "A cold scan continues after the keys that it has prefetched.",
		Edits: []Edit{{File: "raftstore/state/scan/indexwalk.go", Old: "w.at.Index.SeekGE(current)", New: "current != nil"}},
		Suite: []string{"scan"},
	},
	{
		Name:  "loan-ignores-the-user-limit",
		Bug:   "A scan borrows all of its user's memory.",
		Edits: []Edit{{File: "internal/clientmem/loan.go", Old: "limit != 0 {", New: "false {"}},
		Suite: []string{"client-memory"},
	},
	{
		Name:  "large-memtables-in-a-small-cache",
		Bug:   "A node with a small cache gets memtables that exceed its memory.",
		Edits: []Edit{{File: "raftstore/storage/large.go", Old: "e.opts.CacheBytes >= largeCache && ", New: ""}},
		Suite: []string{"large-nodes"},
	},
	{
		Name:  "large-memtables-without-a-reserve",
		Bug:   "A low disk has no room to flush the memtables.",
		Edits: []Edit{{File: "raftstore/storage/large.go", Old: " && disk.LowAt >= largeReserve", New: ""}},
		Suite: []string{"large-nodes"},
	},
}
