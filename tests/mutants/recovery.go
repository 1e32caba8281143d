package mutants

// recovery has the bugs in recoveries and in the detection of lost writes.
var recovery = []Mutant{
	{
		Name:  "given-up-replica-deleted",
		Bug:   "A returning node deletes the last copy of the writes that a recovery gave up (RC7).",
		Edits: []Edit{{File: "node/control/recovery/givenup.go", Old: "current.MemberEpoch >= local.MemberEpoch+Margin/2", New: "false"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "set-aside-without-log",
		Bug:   "A set-aside replica lacks the writes that were only in its log (RC7).",
		Edits: []Edit{{File: "raftstore/storage/setaside/save.go", Old: "if log == nil {", New: "if true {"}},
		Suite: []string{"operator"},
	},
	{
		Name: "fence-not-enforced",
		Bug:  "The replicas of a recreated shard return and serve the keys that were given up.",
		Edits: []Edit{{
			File: "shardmap/fence.go",
			Old:  "if f.Arc.Contains(rec.Arc.From) {",
			New:  "if false {",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "recreated-versions-restart",
		Bug:  "A recreated shard starts at version 1, so older sessions and watches are ahead of it.",
		Edits: []Edit{{
			File: "node/control/recovery/data.go",
			Old:  "return max(version, atLeast) + 1, nil",
			New:  "return 1, nil",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "abandoned-map-wins",
		Bug:  "A map that lost replicas of the system shard wrote replaces that of the recovered one.",
		Edits: []Edit{{
			File: "node/control/recovery/abandoned.go",
			Old:  "writer.MemberEpoch < current.MemberEpoch",
			New:  "false",
		}},
		Suite: []string{"recreate-plan"},
	},
	{
		Name: "abandoned-split-serves",
		Bug:  "A returning node serves the slots of a split that a recovery has undone.",
		Edits: []Edit{{
			File: "node/control/recovery/abandoned.go",
			Old:  "if current.MemberEpoch < Margin {",
			New:  "if true {",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name:  "stale-node-votes",
		Bug:   "Streams between nodes do not compare generations, so a rolled-back node elects a leader that lacks acknowledged writes.",
		Edits: []Edit{{File: "node/start.go", Old: "Generations: n.generations, ", New: ""}},
		Suite: []string{"stale"},
	},
	{
		Name:  "clone-starts",
		Bug:   "A copy of a running node's data directory starts and displaces that node.",
		Edits: []Edit{{File: "node/membership/staledata.go", Old: "if self < 0 {", New: "if self >= -1 {"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "applied-entry-deleted",
		Bug:   "A follower deletes entries that it has applied, and keeps their effects.",
		Edits: []Edit{{File: "raftstore/group/logguard.go", Old: "from <= first ||", New: "from <= first || from > 0 ||"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "crash-forgets-commits",
		Bug:   "After a crash, a follower gives up the committed entries that it had not flushed.",
		Edits: []Edit{{File: "raftstore/group/logguard.go", Old: "max(l.Applied(), l.group.log.Committed())", New: "l.Applied()"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "diverged-replica-deleted",
		Bug:   "Moving a diverged replica deletes the only copy of acknowledged writes.",
		Edits: []Edit{{File: "node/membership/replicas/members.go", Old: "case !q.Diverged():", New: "case q.Replica != 0:"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "same-term-same-entry",
		Bug:   "Entries with the same index and term count as equal although the term had two leaders.",
		Edits: []Edit{{File: "raftstore/group/divergence/probe.go", Old: "d.Checksum = sum.Sum64()", New: "d.Checksum = 0"}},
		Suite: []string{"rollbacks"},
	},
	{
		Name: "premise-not-checked",
		Bug:  "kvctl lets a node that is cut off recover shards whose majority is serving.",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/admin/views.go",
			Old:  "c.Network().Confirm(ctx, decider, premise); err != nil {",
			New:  "c.Network().Confirm(ctx, decider, premise); false {",
		}},
		Suite: []string{"operator"},
	},
}
