package mutants

// moves: replicas that come and go, and shards that are recovered.
var moves = []Mutant{
	{
		Name: "identity-by-record",
		Bug:  "A node goes by the shard's record to know which replica it is, and removes the data, or refuses to start, where the record has moved on.",
		Edits: []Edit{{
			File: "raftstore/storage/descriptors.go",
			Old:  "info.Replica != 0 {\n\t\treturn shardmap",
			New:  "info.Replica != 0 && rec.Shard == 0 {\n\t\treturn shardmap",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "useless-snapshot-taken",
		Bug:  "A replica takes a snapshot whose last entry it has, and forgets a change of members above it, so it counts the wrong voters (openraft#1808).",
		Edits: []Edit{{
			File: "raftstore/group/snapshot.go",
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
			Old:  "if g.ConflictsAt(o.Index, o.IndexTerm) &&",
			New:  "if o.Index == 0 && g.ConflictsAt(o.Index, o.IndexTerm) &&",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "blank-answers",
		Bug:  "A replica without data answers reads: there is no key.",
		Edits: []Edit{{
			File: "raftstore/group/role/leader.go",
			Old:  "member && now.Index >= storage.InitialIndex",
			New:  "member && now.Index >= storage.BlankIndex",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "promoted-before-caught-up",
		Bug:  "A new replica votes before it has the data, so that a majority may not have what was acknowledged, or nothing commits.",
		Edits: []Edit{{
			File: "raftstore/group/memberchange.go",
			Old:  "known && p.Term == t.Term && p.Acked >= goal",
			New:  "known || p.Term == t.Term && p.Acked >= goal",
		}},
		Suite: []string{"members"},
	},
	{
		Name: "moved-onto-a-copy",
		Bug:  "A replica that moves to a node with one of its own is only removed: a copy fewer, and the move reports success.",
		Edits: []Edit{{
			File: "node/controller/moves.go",
			Old:  "there && (voters > factor || silent && learning):",
			New:  "there && (voters > factor || silent || !learning):",
		}},
		Suite: []string{"moves"},
	},
	{
		Name: "member-node-removed",
		Bug:  "A node leaves the cluster by what the map says, while a move that was cut short has made it a member of a shard.",
		Edits: []Edit{{
			File: "node/controller/removal.go",
			Old:  "if _, holds := rec.On(id); !holds {",
			New:  "if _, holds := rec.On(id); !holds && ctx == nil {",
		}},
		Suite: []string{"operations"},
	},
	{
		Name: "successor-undoes-move",
		Bug:  "A new controller removes another voter of the system shard than the one that its predecessor is moving.",
		Edits: []Edit{{
			File: "node/controller/loop.go",
			Old:  "now.Sub(c.began) < predecessorGrace",
			New:  "now.Sub(c.began) < 0",
		}},
		Suite: []string{"operations"},
	},
	{
		Name:  "move-changes-source",
		Bug:   "The next controller finishes a long move by removing another replica than its source.",
		Edits: []Edit{{File: "node/controller/moves.go", Old: `move.To != "" && !stray`, New: `move.To != "" && !stray && false`}},
		Suite: []string{"operations"},
	},
	{
		Name:  "shard-moved-twice",
		Bug:   "Two moves of one shard run at once, and each removes the other's learner.",
		Edits: []Edit{{File: "node/controller/locks.go", Old: "holder == nil && l.pausing == 0", New: "l.pausing == 0"}},
		Suite: []string{"operations"},
	},
	{
		Name:  "moves-outlast-pause",
		Bug:   "Moves continue while a node is removed or the replication factor is changed.",
		Edits: []Edit{{File: "node/controller/locks.go", Old: "holder == nil && l.pausing == 0", New: "holder == nil"}},
		Suite: []string{"operations"},
	},
	{
		Name:  "running-merge-settled",
		Bug:   "The control loop takes a running merge for an abandoned one and aborts it.",
		Edits: []Edit{{File: "node/controller/controller.go", Old: "merging: make(chan struct{}, 1)", New: "merging: make(chan struct{}, 2)"}},
		Suite: []string{"operations"},
	},
	{
		Name: "recovered-from-two",
		Bug:  "Two members of a cluster that lost its majority are each made a cluster of their own (etcd's --force-new-cluster, given twice).",
		Edits: []Edit{{
			File: "node/catalog/recovery.go",
			Old:  "case held.Replicas[0] != goal.Replicas[0]:",
			New:  "case held.Replicas[0] != goal.Replicas[0] && ctx == nil:",
		}},
		Suite: []string{"recovered"},
	},
	{
		Name: "recovered-at-an-old-epoch",
		Bug:  "A shard goes on from a replica that was behind, and the cluster goes on sending clients to the lost members, whose record is newer (TiKV's unsafe recovery has to raise the region's epoch).",
		Edits: []Edit{{
			File: "raftstore/group/apply.go",
			Old:  "return m.RaiseMemberEpoch(w, recoveredEpoch(l))",
			New:  "return nil",
		}},
		Suite: []string{"recovered"},
	},
	{
		Name: "foreign-log-runs",
		Bug:  "A replica starts on the log and the votes of another one of its shard.",
		Edits: []Edit{{
			File: "raftstore/boot.go",
			Old:  "on && member.ID != replica {",
			New:  "on && member.ID == 0 {",
		}},
		Suite: []string{"claims"},
	},
	{
		Name: "created-on-a-foreign-log",
		Bug:  "A new replica's record is written before anybody has asked whose log is there, and stays beside it.",
		Edits: []Edit{{
			File: "raftstore/create.go",
			Old:  "owner != 0 && owner != uint64(member.ID) {",
			New:  "owner != 0 && member.ID == 0 {",
		}},
		Suite: []string{"claims"},
	},
	{
		Name: "learner-costs-leadership",
		Bug:  "A leader hands over because of a learner that gets nowhere, and so does each of its successors.",
		Edits: []Edit{{
			File: "raftstore/watchdog/watchdog.go",
			Old:  "stood >= stepDownAfter && g.Role().Votes(id):",
			New:  "stood >= stepDownAfter:",
		}},
		Suite: []string{"learners"},
	},
	{
		Name: "members-never-change",
		Bug:  "Raft's members change, and the shard's record goes on naming the first ones.",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "return m.fail(m.changeMembers(w, members))",
			New:  "return nil",
		}},
		Suite: []string{"records"},
	},
	{
		Name: "blank-born-at-ten",
		Bug:  "A replica that joins a shard begins where the first ones did, and takes its empty state for the shard's.",
		Edits: []Edit{{
			File: "raftstore/create.go",
			Old:  "[]shardmap.Record{rec}, storage.Blank)",
			New:  "[]shardmap.Record{rec}, storage.Initial)",
		}},
		Suite: []string{"learners"},
	},
	{
		Name: "writes-lost-in-a-move",
		Bug:  "What is written after the data was copied, and before the new replica votes, never reaches its state (Dgraph 1.1.1).",
		Edits: []Edit{{
			File: "raftstore/group/apply.go",
			Old:  "\tcase state.IsSplit(l.Data):\n",
			New:  "\tcase !g.role.Votes(g.role.ServerID()):\n\t\treturn nil\n\tcase state.IsSplit(l.Data):\n",
		}},
		Suite: []string{"learners"},
	},
	{
		Name: "two-changes-at-once",
		Bug:  "A change of members is decided while another is in the log and not applied: a replica is said to be removed, and is a member a moment later.",
		Edits: []Edit{{
			File: "raftstore/group/memberchange.go",
			Old:  "if !g.role.MembersApplied(now.Record) {",
			New:  "if ctx == nil {",
		}},
		Suite: []string{"learners"},
	},
	{
		Name: "late-order-obeyed",
		Bug:  "A controller that was paused changes other members than those that it has planned on (rule F2).",
		Edits: []Edit{{
			File: "raftstore/group/memberchange.go",
			Old:  "if c.Epoch != rec.MemberEpoch {",
			New:  "if rec.MemberEpoch == 0 {",
		}},
		Suite: []string{"learners"},
	},
	{
		Name: "silent-voter-kept-too-long",
		Bug:  "The new replica becomes a fourth voter beside a dead one, so that all three that answer are needed (etcd#6114, #3505).",
		Edits: []Edit{{
			File: "node/controller/moves.go",
			Old:  "(voters > factor || silent && learning):",
			New:  "voters > factor:",
		}},
		Suite: []string{"leaving"},
	},
	{
		Name: "deletion-keeps-epoch",
		Bug:  "The removal of a node does not raise the map's epoch, so nobody takes the map without it.",
		Edits: []Edit{{
			File: "node/registry/entry.go",
			Old:  "\t\tif !info.GetRemoved() {\n",
			New:  "\t\tif info.GetRemoved() {\n\t\t\treturn nil\n\t\t} else {\n",
		}},
		Suite: []string{"leaving"},
	},
	{
		Name: "removed-node-returns",
		Bug:  "A node that was removed finds that the map lacks it, and registers again.",
		Edits: []Edit{{
			File: "node/membership/registrar.go",
			Old:  "\t\tif removed {\n",
			New:  "\t\tif removed && ctx == nil {\n",
		}},
		Suite: []string{"leaving"},
	},
	{
		Name: "removed-replica-stays",
		Bug:  "A replica that was removed while its node was down runs there for ever (cockroachdb#31570, #31988).",
		Edits: []Edit{{
			File: "node/replicas/retire.go",
			Old:  "!known || named && member.ID == held.Replica {",
			New:  "!known || !named || member.ID == held.Replica {",
		}},
		Suite: []string{"leaving"},
	},
	{
		Name: "absence-deletes",
		Bug:  "A node deletes its replica of a shard that the map does not have yet: all nodes do, after a split (rule F3; cockroachdb#31570, #31988).",
		Edits: []Edit{{
			File: "node/replicas/retire.go",
			Old:  "\t\trec, known := s.o.Maps.Map().Shard(held.Shard)\n",
			New:  "\t\trec, known := s.o.Maps.Map().Shard(held.Shard)\n\t\tif !known && s.o.Maps.Map() != nil {\n\t\t\tfailed = errors.Join(failed, s.o.Store.Retire(ctx, held.Shard, held.Replica))\n\t\t}\n",
		}},
		Suite: []string{"unfinished"},
	},
	{
		Name: "slow-successor-serves",
		Bug:  "A leadership is handed to a node with a slow disk, which serves what it has applied: acknowledged writes are not there (after CockroachDB's advisory 131639, where it is a lease).",
		Edits: []Edit{{
			File: "raftstore/group/writes/proposer.go",
			Old:  "for committed := false; !committed; {",
			New:  "for committed := true; !committed; {",
		}, {
			File: "raftstore/group/reads/readindex.go",
			Old:  "r.index = rd.role.Raft().CommitIndex()",
			New:  "r.index = rd.applied.Current().Index",
		}},
		Suite: []string{"transfers"},
	},
}
