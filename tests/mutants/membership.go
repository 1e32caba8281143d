package mutants

// membership has the bugs in membership, moves, splits and merges.
var membership = []Mutant{
	{
		Name: "wiped-node-is-itself",
		Bug:  "A node's id is made of where its directory is, so that one which was emptied comes back as the same node, without the votes and entries that it had promised to keep (RethinkDB#5289, redisraft#2, cockroachdb#756).",
		Edits: []Edit{{
			File: "node/membership/identity/dir.go",
			Old:  "\tnode, err := NewNodeID(random)\n",
			New:  "\tnode, err := NewNodeID(strings.NewReader(strings.Repeat(d.path, nodeIDBytes)))\n",
		}, {
			File: "node/membership/identity/dir.go",
			Old:  "\t\"io/fs\"\n",
			New:  "\t\"io/fs\"\n\t\"strings\"\n",
		}},
		Suite: []string{"identity"},
	},
	{
		Name: "id-lost-and-drawn-again",
		Bug:  "A node that has lost its identity file draws a new id over the databases of the old one (openraft#2002).",
		Edits: []Edit{{
			File: "node/membership/identity/dir.go",
			Old:  "if len(left) > 0 {",
			New:  "if len(left) < 0 {",
		}},
		Suite: []string{"identity"},
	},
	{
		Name: "hello-of-any-cluster",
		Bug:  "A node takes raft messages of another cluster that has its address (consul#843, redis#7287).",
		Edits: []Edit{{
			File: "raftstore/transport/stream_in.go",
			Old:  "case h.GetClusterId() != cluster:",
			New:  "case h.GetClusterId() == \"\":",
		}},
		Suite: []string{"transport"},
	},
	{
		Name: "retired-replica-reborn",
		Bug:  "A replica that was removed is born again, blank, by a message that came late (tikv#5852, #7475, #11457).",
		Edits: []Edit{{
			File: "raftstore/quarantine.go",
			Old:  "\tif s.engine.Log().IsRetired(",
			New:  "\tif replica == 0 && s.engine.Log().IsRetired(",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "lost-replica-reborn",
		Bug:  "A replica whose members have changed since the shard was created is made again, blank, where it is missing (rule N1; tikv#5852).",
		Edits: []Edit{{
			File: "node/membership/replicas/create.go",
			Old:  "case rec.MemberEpoch != 1:",
			New:  "case rec.MemberEpoch == 0:",
		}},
		Suite: []string{"node"},
	},
	{
		Name: "tombstone-before-flush",
		Bug:  "The log of a shard that was taken in ends before the merge is durable: after a crash the merge is applied again, and finds the other's keys deleted.",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "if err := s.keepMerge(ctx, m); err != nil {",
			New:  "if err := ctx.Err(); err != nil {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "merged-as-the-crash-left-it",
		Bug:  "After a crash the left shard's log takes in the right one as that was on the disk, or the replica is given up, although the right one's log has the rest.",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "if now := right.Lineage(); now.Frozen() && now.Merge.Same(&m) {",
			New:  "if right.Shard() != g.Shard() {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "right-thaws-alone",
		Bug:  "A frozen shard goes on although the merge may still come about, and what it takes then is lost (CockroachDB waits for the left range's decision).",
		Edits: []Edit{{
			File: "raftstore/group/merge.go",
			Old:  "l.Record.ArcEpoch <= s.Left.ArcEpoch ||",
			New:  "l.Record.ArcEpoch == 0 ||",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "merge-without-all",
		Bug:  "Shards are merged before every node has the right one frozen, so that a slow replica has other keys, or none (tikv#4551).",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "&& frozen.Frozen() && frozen.Merge.Same(&m) {",
			New:  "|| frozen.Frozen() {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "commit-decided-by-the-right",
		Bug:  "Whether a merge comes about depends on what the right shard is like when a replica gets there, and it may have gone on by then.",
		Edits: []Edit{{
			File: "raftstore/state/merge.go",
			Old:  "!found || !right.lineage.Frozen() || !right.lineage.Merge.Same(s) {",
			New:  "!found || !right.lineage.Frozen() {\n\t\treturn false, nil\n\t}\n\tif !right.lineage.Merge.Same(s) {",
		}},
		Suite: []string{"state"},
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
		Name: "recovered-from-two",
		Bug:  "Two members of a cluster that lost its majority are each made a cluster of their own (etcd's --force-new-cluster, given twice).",
		Edits: []Edit{{
			File: "node/control/catalog/recovery.go",
			Old:  "case held.Replicas[0] != goal.Replicas[0]:",
			New:  "case held.Replicas[0] != goal.Replicas[0] && ctx == nil:",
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
		Name: "promotion-never-commits",
		Bug:  "Raft ignores a learner's early acknowledgment of its own promotion, and an idle shard that needs its vote commits nothing more (rule S8).",
		Edits: []Edit{{
			File: "raftstore/group/memberchange.go",
			Old:  "g.role.Raft().Apply(new(state.Entry).AppendTo(nil), 0)",
			New:  "_ = new(state.Entry)",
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
		Name: "absence-deletes",
		Bug:  "A node deletes its replica of a shard that the map does not have yet: all nodes do, after a split (rule F3; cockroachdb#31570, #31988).",
		Edits: []Edit{{
			File: "node/membership/replicas/retire.go",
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
	{
		Name: "split-skipped-for-a-snapshot",
		Bug:  "A follower that has a split in its log and has not applied it gets a snapshot from after it, and loses one of the two copies of what was given away.",
		Edits: []Edit{{
			File: "raftstore/transport/snapshot_send.go",
			Old:  "\tif index == 0 {\n",
			New:  "\tif index == 0 || term > 0 {\n",
		}},
		Suite: []string{"splits"},
	},
	{
		Name: "split-off-forgotten",
		Bug:  "The log of a shard that was split goes before the new shard's record is durable, and a crash takes what the node has of the new one.",
		Edits: []Edit{{
			File: "raftstore/splitoff.go",
			Old:  "err = s.engine.FlushWithin(ctx)",
			New:  "err = ctx.Err()",
		}},
		Suite: []string{"splits"},
	},
	{
		Name: "request-table-not-copied",
		Bug:  "A write that was applied before a split is applied again when its caller repeats it at the new shard.",
		Edits: []Edit{{
			File: "raftstore/state/split.go",
			Old:  "p != nil; p = p.next {",
			New:  "p != nil && w == nil; p = p.next {",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "versions-from-zero",
		Bug:  "The new shard counts its versions from zero, below those of the keys that it got: conditions, watches and sessions go wrong.",
		Edits: []Edit{{
			File: "raftstore/state/split.go",
			Old:  "\tposition := m.position\n",
			New:  "\tposition := m.position\n\tposition.ShardTime, position.LastVersion = 0, 0\n",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "claim-checked-at-offer-only",
		Bug:  "Whether a snapshot's slots are free is asked when it is offered, and its ingest deletes a shard that has come since.",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "if err == nil && len(others) > 0 {",
			New:  "if err == nil && len(others) < 0 {",
		}},
		Suite: []string{"claims"},
	},
	{
		Name: "split-off-without-a-log",
		Bug:  "A crash in a split leaves the new shard's record without a log, and the next start does not make one (cockroachdb#20629).",
		Edits: []Edit{{
			File: "raftstore/storage/recovery.go",
			Old:  " || applied.Index == born {",
			New:  " {",
		}},
		Suite: []string{"claims"},
	},
	{
		Name: "transaction-outlives-a-split",
		Bug:  "A transaction that was under way in a split is committed by the old shard, whose keys they are no more (yugabyte-db#30555).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "if !m.record.Arc.Contains(slot) {",
			New:  "if !m.record.Arc.Contains(slot) && op.Kind != OpTxn {",
		}},
		Suite: []string{"records"},
	},
}
