package mutants

// data has the bugs in keys, collections, expiration and databases.
var data = []Mutant{
	{
		Name:  "live-collection-is-reclaimed",
		Bug:   "A reclaim trusts its proposer, and deletes the elements of a collection that exists (RS5).",
		Edits: []Edit{{File: "raftstore/state/garbage.go", Old: "return head.ID == g.ID, err", New: "return head.Count < 0, err"}},
		Suite: []string{"stored-collections"},
	},
	{
		Name:  "large-reply-is-reclaimed-early",
		Bug:   "A popped element is deleted while a retry can still ask for it (RS6).",
		Edits: []Edit{{File: "raftstore/state/garbage.go", Old: " || g.Due > m.position.ShardTime", New: ""}},
		Suite: []string{"stored-collections"},
	},
	{
		Name: "ownership-unchecked",
		Bug:  "An entry applies to a key that its shard does not hold any more (Dgraph 1.1.1, yugabyte-db#14005 after a split).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "if !m.record.Arc.Contains(slot) {",
			New:  "if m.record.Arc.To == 0 {",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "deadline-early",
		Bug:  "A key is gone before its time (etcd#2660, #17132: leases that run out early).",
		Edits: []Edit{{
			File: "raftstore/state/decide.go",
			Old:  "return min(now+o.TTL, MaxVersion)",
			New:  "return min(now+o.TTL-o.TTL/4, MaxVersion)",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "one-wrong-clock",
		Bug:  "The time of a shard follows the fastest clock of its voters, so that one that is wrong lets keys expire (etcd#17132, Aerospike 3.99, cockroachdb#23104).",
		Edits: []Edit{{
			File: "raftstore/group/role/clock.go",
			Old:  "return sorted[len(sorted)-1-f], true",
			New:  "return sorted[len(sorted)-1], true",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "time-goes-back",
		Bug:  "A leader whose clock went back while it was down takes the shard's time back with it (cockroachdb#23104, #83345).",
		Edits: []Edit{{
			File: "raftstore/group/role/clock.go",
			Old:  "\tnow := floor\n\tif c.base != 0 {",
			New:  "\tnow := uint64(0)\n\tif c.base != 0 {",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "page-swallows-a-key",
		Bug:  "A scan's page that is full counts its last key as given without giving it (cockroachdb#153357: a limit drops what it cuts off).",
		Edits: []Edit{{
			File: "raftstore/state/scan/scan.go",
			Old:  "\tp.Last, p.Done =",
			New:  "\tp.Items = p.Items[:min(len(p.Items), max(1, b.Items-1))]\n\tp.Last, p.Done =",
		}},
		Suite: []string{"scan", "kvserver"},
	},
	{
		Name:  "database-0-unescaped",
		Bug:   "A key of database 0 with the marker is the key of another database (DB1).",
		Edits: []Edit{{File: "internal/database/database.go", Old: "n == 0 && !Marked(key)", New: "n == 0"}},
		Suite: []string{"database-keys"},
	},
	{
		Name:  "database-scan-unconfined",
		Bug:   "A scan returns the keys of all databases (DB3).",
		Edits: []Edit{{File: "node/data/kvserver/databases.go", Old: "spec.Database = &db", New: ""}},
		Suite: []string{"databases"},
	},
	{
		Name:  "job-deletes-newer-keys",
		Bug:   "A delete job removes keys that were written after its start (DJ1).",
		Edits: []Edit{{File: "node/jobs/deletejob/worker.go", Old: "case req.Spec.IncludeChanged:", New: "case req.Spec.IncludeChanged, item.Version > req.Part.Version:"}},
		Suite: []string{"delete-job-sim"},
	},
	{
		Name:  "job-deletes-unconditionally",
		Bug:   "A delete job removes a key that was written after its scan (DJ1).",
		Edits: []Edit{{File: "node/jobs/deletejob/worker.go", Old: "kvop.IfWrittenBy, req.Part.Version", New: "kvop.IfWrittenBy, 2*req.Part.Version"}},
		Suite: []string{"services"},
	},
	{
		Name: "outage-expires-live-keys",
		Bug:  "A new leader counts the time before its election against the owners of ephemeral keys.",
		Edits: []Edit{{
			File: "raftstore/lease/ephemeral/timer.go",
			Old:  "return max(due, t.restarted+grace)",
			New:  "return due",
		}},
		Suite: []string{"ephemeral"},
	},
	{
		Name: "late-eviction-removes-new-key",
		Bug:  "An eviction removes a key that was registered again after the eviction had been decided.",
		Edits: []Edit{{
			File: "raftstore/state/ephemeral.go",
			Old:  "r == nil || r.Version != op.IfVersion",
			New:  "r == nil",
		}},
		Suite: []string{"state"},
	},
	{
		Name:  "delivery-is-not-pending",
		Bug:   "An entry is lost if its consumer does not get or finish it (CG1).",
		Edits: []Edit{{File: "internal/collection/groupread.go", Old: "if !noAck {", New: "if noAck {"}},
		Suite: []string{"groups"},
	},
	{
		Name:  "reclaim-trusts-earlier-key",
		Bug:   "A reclaim that was proposed before a rename deletes the elements of the renamed collection (RS5).",
		Edits: []Edit{{File: "raftstore/state/rename.go", Old: "return bytes.Clone(key), err", New: "return append(key[:0:0], earlier...), err"}},
		Suite: []string{"stored-collections"},
	},
	{
		Name:  "old-entries-store-large-elements",
		Bug:   "A node stores an element that older replicas refuse (CO1).",
		Edits: []Edit{{File: "internal/collection/budget.go", Old: "size <= maxElementBytes4", New: "size <= MaxElementBytes"}},
		Suite: []string{"elements"},
	},
	{
		Name: "own-clock-ends-a-key",
		Bug:  "A node deletes a key whose absolute expiration time has passed only by its own clock.",
		Edits: []Edit{{
			File: "node/ports/resp/command/expiry.go",
			Old:  "case millis <= 0:",
			New:  "case millis <= 0, unit.absolute && millis <= now:",
		}},
		Suite: []string{"skew-sim"},
	},
	{
		Name:  "stale-member-is-visible",
		Bug:   "A lookup finds a member that a large removal has taken out of the order (CO6).",
		Edits: []Edit{{File: "internal/collection/elements.go", Old: "ok = !r.isStale(e)", New: "ok = true"}},
		Suite: []string{"trims"},
	},
	{
		Name:  "vote-trims-by-other-slots",
		Bug:   "A commit removes a range in another way than its vote, fails, and stops every replica (CO1).",
		Edits: []Edit{{File: "raftstore/state/twophase.go", Old: "d.prepares = true", New: ""}},
		Suite: []string{"purges"},
	},
	{
		Name:  "old-entries-store-large-members",
		Bug:   "Replicas of different releases disagree on a large member (CO1).",
		Edits: []Edit{{File: "internal/collection/budget.go", Old: " && r >= Rules6", New: ""}},
		Suite: []string{"large-members"},
	},
	{
		Name:  "eviction-ignores-a-change",
		Bug:   "A key that lost its TTL after it was chosen is evicted (QU8).",
		Edits: []Edit{{File: "raftstore/views/usage/evict.go", Old: ", Condition: state.IfVersion, IfVersion: v.version", New: ""}},
		Suite: []string{"evictions"},
	},
	{
		Name:  "eviction-takes-locks",
		Bug:   "Locks, claims and marks are evicted (QU8).",
		Edits: []Edit{{File: "raftstore/views/usage/evict.go", Old: "eviction.Protected(database.Key(key), text)", New: "eviction.Protected(database.Key(key), text[:0])"}},
		Suite: []string{"evictions"},
	},
}
