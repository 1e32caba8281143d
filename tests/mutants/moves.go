package mutants

// moves: replicas that come and go, and shards that are recovered.
var moves = []Mutant{
	{
		Name: "identity-by-record",
		Bug:  "A node goes by the shard's record to know which replica it is, and removes the data, or refuses to start, where the record has moved on.",
		Edits: []Edit{{
			File: "raftstore/boot.go",
			Old:  "info.Replica != 0 {\n\t\treturn shardmap",
			New:  "info.Replica != 0 && rec.Shard == 0 {\n\t\treturn shardmap",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "useless-snapshot-taken",
		Bug:  "A replica takes a snapshot whose last entry it has, and forgets a change of members above it, so it counts the wrong voters (openraft#1808).",
		Edits: []Edit{{
			File: "raftstore/snapshot.go",
			Old:  "err != nil || entry.Term != term {",
			New:  "err == nil || entry.Term != term {",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "stale-end-survives-start",
		Bug:  "The end of a deposed leader's log stays above a snapshot, and the next start believes a change of members in it (openraft#1808).",
		Edits: []Edit{{
			File: "raftstore/snapshot.go",
			Old:  "if g.conflictsAt(o.Index, o.IndexTerm) &&",
			New:  "if o.Index == 0 && g.conflictsAt(o.Index, o.IndexTerm) &&",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "blank-answers",
		Bug:  "A replica without data answers reads: there is no key.",
		Edits: []Edit{{
			File: "raftstore/group.go",
			Old:  "member && now.index >= initialIndex",
			New:  "member && now.index >= blankIndex",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "promoted-before-caught-up",
		Bug:  "A new replica votes before it has the data, so that a majority may not have what was acknowledged, or nothing commits.",
		Edits: []Edit{{
			File: "raftstore/memberchange.go",
			Old:  "known && p.Term == t.term && p.Acked >= goal",
			New:  "known || p.Term == t.term && p.Acked >= goal",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "moved-onto-a-copy",
		Bug:  "A replica that moves to a node with one of its own is only removed: a copy fewer, and the move reports success.",
		Edits: []Edit{{
			File: "node/moves.go",
			Old:  "there && (voters > factor || silent && learning):",
			New:  "there && (voters > factor || silent || !learning):",
		}},
		Suite: []string{"moves"},
	},
	{
		Name: "member-node-removed",
		Bug:  "A node leaves the cluster by what the map says, while a move that was cut short has made it a member of a shard.",
		Edits: []Edit{{
			File: "node/removal.go",
			Old:  "if _, holds := rec.On(id); !holds {",
			New:  "if _, holds := rec.On(id); !holds && ctx == nil {",
		}},
		Suite: []string{"moves"},
	},
	{
		Name: "recovered-from-two",
		Bug:  "Two members of a cluster that lost its majority are each made a cluster of their own (etcd's --force-new-cluster, given twice).",
		Edits: []Edit{{
			File: "node/recovery.go",
			Old:  "case held.Replicas[0] != goal.Replicas[0]:",
			New:  "case held.Replicas[0] != goal.Replicas[0] && ctx == nil:",
		}},
		Suite: []string{"levels"},
	},
	{
		Name: "recovered-at-an-old-epoch",
		Bug:  "A shard goes on from a replica that was behind, and the cluster goes on sending clients to the lost members, whose record is newer (TiKV's unsafe recovery has to raise the region's epoch).",
		Edits: []Edit{{
			File: "raftstore/apply.go",
			Old:  "return g.machine.RaiseMemberEpoch(batch, recoveredEpoch(l))",
			New:  "return nil",
		}},
		Suite: []string{"levels"},
	},
}
