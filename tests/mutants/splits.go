package mutants

// splits: what each part of a shard takes along.
var splits = []Mutant{
	{
		Name: "child-epochs-at-one",
		Bug:  "The shard that a split makes has the epochs of a new one, so clients go on asking the old one, and a node without its data creates it empty.",
		Edits: []Edit{{
			File: "raftstore/state/split.go",
			Old:  "s.Child.ArcEpoch == rec.ArcEpoch+1 &&",
			New:  "s.Child.ArcEpoch > 0 &&",
		}},
		Suite: []string{"state"},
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
		Name: "split-off-quarantined",
		Bug:  "A replica whose record a crash took is quarantined, although the log of the shard that was split brings the record back: all replicas at once.",
		Edits: []Edit{{
			File: "raftstore/splitoff.go",
			Old:  "if from, made := s.engine.MadeBy(of.shard, child, info); made {",
			New:  "if from, made := s.engine.MadeBy(of.shard, child, info); made && from == 0 {",
		}},
		Suite: []string{"splits"},
	},
	{
		Name: "split-off-waits-for-raft",
		Bug:  "After a crash a shard comes back only when the one that it was split off has a leader again: it may never have one.",
		Edits: []Edit{{
			File: "raftstore/host.go",
			Old:  "max(o.LastSplit, b.index)",
			New:  "max(o.LastSplit, 0*b.index)",
		}},
		Suite: []string{"splits"},
	},
	{
		Name: "ring-not-divided",
		Bug:  "The newest changes stay with the old shard, so that who watches the new one misses some, or is told of others' keys.",
		Edits: []Edit{{
			File: "raftstore/changes/buffer.go",
			Old:  "i = 1\n",
			New:  "i = 0\n",
		}},
		Suite: []string{"changes"},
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
		Name: "created-within-a-leftover",
		Bug:  "A replica is created within the slots of one that is on the disk and does not run, and the next start does not find it.",
		Edits: []Edit{{
			File: "raftstore/create.go",
			Old:  "other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc)",
			New:  "s.mu.groups[other.Shard] != nil && other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc)",
		}},
		Suite: []string{"splits"},
	},
	{
		Name: "watch-begins-in-a-split",
		Bug:  "A watch of a whole arc that begins while it is divided gives progress for slots whose changes it will never see.",
		Edits: []Edit{{
			File: "node/watchhub/start.go",
			Old:  "if now.Record().Arc != f.slots {",
			New:  "if false {",
		}},
		Suite: []string{"kvserver"},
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
		Name: "snapshot-ends-a-newer-shard",
		Bug:  "A snapshot from before a split comes late, and the new shard's replica has to make room for it (cockroachdb#36611, #29080).",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "if rec.ArcEpoch >= o.ArcEpoch {",
			New:  "if rec.ArcEpoch == 0 {",
		}},
		Suite: []string{"claims"},
	},
	{
		Name: "created-before-a-late-split",
		Bug:  "The new shard is created on a node that has the split still before it, which then writes over it (tikv#529).",
		Edits: []Edit{{
			File: "raftstore/create.go",
			Old:  "other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc)",
			New:  "s.mu.groups[other.Shard] == nil && other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc)",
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
		Name: "next-split-too-soon",
		Bug:  "A shard is split again before a majority has what its last split made, and its record forgets that one (rule F5).",
		Edits: []Edit{{
			File: "node/controller/splits.go",
			Old:  "return c.finishSplit(ctx, system, rec, child)",
			New:  "return rec, child, system.WriteRecords(ctx, rec, child)",
		}},
		Suite: []string{"unfinished"},
	},
	{
		Name: "repeated-split-cuts-elsewhere",
		Bug:  "Who repeats a split does not see that it was made, and chooses another slot (yugabyte-db#8148).",
		Edits: []Edit{{
			File: "node/controller/splits.go",
			Old:  "\theld, known := m.Shard(shard)\n",
			New:  "\theld, known := m.Shard(shard)\n\ton = 0\n",
		}},
		Suite: []string{"unfinished"},
	},
	{
		Name: "split-left-unfinished",
		Bug:  "Who split a shard dies before the map knows, and no successor tells it (yugabyte-db#8148).",
		Edits: []Edit{{
			File: "node/controller/loop.go",
			Old:  " && r.GetArcEpoch() <= rec.ArcEpoch {",
			New:  " {",
		}},
		Suite: []string{"unfinished"},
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
	{
		Name: "half-a-batch-dropped",
		Bug:  "Of reads that were routed by an old map, those of keys that a split has given away find nothing, without an error (cockroachdb#153357).",
		Edits: []Edit{{
			File: "raftstore/group/reads/execute.go",
			Old:  "values[i].WrongShard = true",
			New:  "values[i].Found = false",
		}},
		Suite: []string{"claims"},
	},
	{
		Name: "moved-before-the-child-is-led",
		Bug:  "A replica is removed whose log has a split that it has not applied, and with it one of the two copies of the new shard.",
		Edits: []Edit{{
			File: "node/controller/splits.go",
			Old:  "if child.MemberEpoch > 1 ||",
			New:  "if child.MemberEpoch > 0 ||",
		}},
		Suite: []string{"unfinished"},
	},
}
