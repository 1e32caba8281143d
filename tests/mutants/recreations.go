package mutants

// recreations: what makes it safe to recreate a lost shard (ADR 0015) and to lower the replication factor.
var recreations = []Mutant{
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
		Name: "serves-before-polling",
		Bug:  "A returning node answers reads from a fenced replica before it has asked for a newer map.",
		Edits: []Edit{{
			File: "node/replicas/datashards.go",
			Old:  "ok && !s.local.maps.Unpolled()",
			New:  "ok",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "recreated-versions-restart",
		Bug:  "A recreated shard starts at version 1, so older sessions and watches are ahead of it.",
		Edits: []Edit{{
			File: "node/recovery/data.go",
			Old:  "return max(version, atLeast) + 1, nil",
			New:  "return 1, nil",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "rebuilt-map-has-no-lead",
		Bug:  "A lost system shard runs again and writes a map with a higher epoch than the rebuilt one.",
		Edits: []Edit{{
			File: "node/recovery/system.go",
			Old:  "generationLead = 1 << 46",
			New:  "generationLead = 1",
		}},
		Suite: []string{"recreate-plan"},
	},
	{
		Name: "rebuilt-access-is-open",
		Bug:  "A rebuilt system shard has an empty access table, which admits everybody.",
		Edits: []Edit{{
			File: "node/recovery/system.go",
			Old:  "registry.AccessEntry(access.GetTable())",
			New:  "registry.AccessEntry(nil)",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "system-rebuilt-twice",
		Bug:  "Two nodes rebuild the system shard at the same time.",
		Edits: []Edit{{
			File: "node/controlplane/recreate.go",
			Old:  "if plan.Node.ID != r.Self.ID {",
			New:  "if plan.Record.Replicas[0].Node = r.Self.ID; false {",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "recreate-ignores-split",
		Bug:  "Recreating a shard also empties the surviving half of a split that the map lacks.",
		Edits: []Edit{{
			File: "node/recovery/data.go",
			Old:  "if len(put) == 0 {",
			New:  "if len(put) >= 0 {",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "orphan-stays-frozen",
		Bug:  "A shard stays frozen for a merge into a neighbour that was lost and recreated.",
		Edits: []Edit{{
			File: "node/replicas/resize.go",
			Old:  "m.Step == state.MergeThaw && s.o.Maps.Map().Fenced(left)",
			New:  "false",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name: "abandoned-map-wins",
		Bug:  "A map that lost replicas of the system shard wrote replaces that of the recovered one.",
		Edits: []Edit{{
			File: "node/recovery/abandoned.go",
			Old:  "writer.MemberEpoch < current.MemberEpoch",
			New:  "false",
		}},
		Suite: []string{"recreate-plan"},
	},
	{
		Name: "abandoned-map-stays",
		Bug:  "Nodes that hold the map of lost replicas never accept the recovered system shard's.",
		Edits: []Edit{{
			File: "node/catalog/recovery.go",
			Old:  "if highest <= m.Epoch() {",
			New:  "if true {",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "lost-replicas-heard",
		Bug:  "Lost replicas learn the term of the recovered shard, and make it quarantine its survivor.",
		Edits: []Edit{{
			File: "node/recovery/abandoned.go",
			Old:  "return newest.MemberEpoch < Margin ||",
			New:  "return true ||",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "abandoned-split-serves",
		Bug:  "A returning node serves the slots of a split that a recovery has undone.",
		Edits: []Edit{{
			File: "node/recovery/abandoned.go",
			Old:  "if current.MemberEpoch < Margin {",
			New:  "if true {",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "late-replica-unchecked",
		Bug:  "A replica that starts after the newest map has arrived is not compared with it, so an abandoned split serves again.",
		Edits: []Edit{{
			File: "node/replicas/create.go",
			Old:  "\t\tcase <-s.o.Replicas.started:\n",
			New:  "",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "displaced-shard-serves",
		Bug:  "An abandoned shard serves while the shard of a repeated split lacks voters.",
		Edits: []Edit{{
			File: "node/recovery/abandoned.go",
			Old:  "owner.ArcEpoch >= rec.ArcEpoch",
			New:  "owner.ArcEpoch > rec.ArcEpoch",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "forked-child-serves",
		Bug:  "An abandoned shard serves while its nodes cannot reach the recovered shard.",
		Edits: []Edit{{
			File: "node/recovery/abandoned.go",
			Old:  "forked(local(owner.Shard), owner)",
			New:  "false",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "displaced-shard-blocks-repair",
		Bug:  "A shard that lacks voters cannot get one on a node that keeps an abandoned shard.",
		Edits: []Edit{{
			File: "node/replicas/retire.go",
			Old:  "HasAllVoters(s.o.Maps.Map(), owner) || rec.Arc.Overlaps(needed)",
			New:  "HasAllVoters(s.o.Maps.Map(), owner)",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "abandoned-split-mapped",
		Bug:  "Recreating a shard writes a split into the map that a recovery has undone.",
		Edits: []Edit{{
			File: "node/recovery/resolve.go",
			Old:  "return current.MemberEpoch >= Margin &&",
			New:  "return false &&",
		}},
		Suite: []string{"recreate-plan"},
	},
	{
		Name: "rebuilt-system-falls-behind",
		Bug:  "A rebuilt system shard is recovered from a lagging replica, and nodes ignore its revocations.",
		Edits: []Edit{{
			File: "node/catalog/recovery.go",
			Old:  "count > most {",
			New:  "count > most || true {",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "recovered-system-reuses-ids",
		Bug:  "A system shard that was recovered from a lagging replica gives out a replica id twice.",
		Edits: []Edit{{
			File: "node/catalog/recovery.go",
			Old:  "const ids = 100_000",
			New:  "const ids = -1",
		}},
		Suite: []string{"abandoned"},
	},
	{
		Name: "surplus-ignores-health",
		Bug:  "Lowering the replication factor keeps the replica on an unreachable node.",
		Edits: []Edit{{
			File: "node/placement/copies.go",
			Old:  "bit(unwell), ",
			New:  "bit(unwell && false), ",
		}},
		Suite: []string{"recreate"},
	},
}
