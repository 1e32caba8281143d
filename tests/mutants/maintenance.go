package mutants

// maintenance covers cordons, slow nodes, manual compactions and debug bundles.
var maintenance = []Mutant{
	{
		Name:  "balancing-ignores-cordons",
		Bug:   "Leader balancing gives leaderships back to a cordoned node (MT1).",
		Edits: []Edit{{File: "node/controller/leaders.go", Old: " && !m.Cordoned(id)", New: ""}},
		Suite: []string{"operations"},
	},
	{
		Name:  "busy-node-is-slow",
		Bug:   "A leader that is saturated by its own load is marked as slow (SL1).",
		Edits: []Edit{{File: "node/slownode/policy.go", Old: " && reports[id].Load < busyLoad", New: ""}},
		Suite: []string{"slow-nodes"},
	},
	{
		Name:  "slow-mark-chases-load",
		Bug:   "The mark follows the load from node to node (SL2).",
		Edits: []Edit{{File: "node/slownode/policy.go", Old: "m.Embargo > embargo-followsWithin", New: "false"}},
		Suite: []string{"slow-nodes"},
	},
	{
		Name:  "relapses-are-free",
		Bug:   "A node that keeps relapsing is trusted as soon as the first time (SL3).",
		Edits: []Edit{{File: "node/slownode/policy.go", Old: "m.Relapses + 1", New: "0"}},
		Suite: []string{"slow-nodes"},
	},
	{
		Name:  "balancing-ignores-slow-nodes",
		Bug:   "Leader balancing gives leaderships back to a slow node (SL4).",
		Edits: []Edit{{File: "node/controller/leaders.go", Old: " && id != c.slow", New: ""}},
		Suite: []string{"operations"},
	},
	{
		Name:  "restart-ends-a-cordon",
		Bug:   "A node that registers again overwrites its cordon (MT1).",
		Edits: []Edit{{File: "node/membership/registrar.go", Old: "known.Draining, known.CordonedUntil", New: "known.Draining, 0"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "cordon-expires-by-one-clock",
		Bug:   "A controller with a wrong clock ends a cordon early or late (MT2).",
		Edits: []Edit{{File: "node/controller/cordons.go", Old: "now, err := system.Now(ctx)", New: "now := c.cfg.Clock.WallMicros()"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "cordoned-node-is-repaired",
		Bug:   "A node's replicas are replaced during its maintenance (MT2).",
		Edits: []Edit{{File: "node/controller/survey.go", Old: "case node.Cordoned() && !node.Draining:\n\t\treturn", New: "case false:\n\t\treturn"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "quorum-counts-cordoned-nodes",
		Bug:   "Two nodes of one shard are both reported as safe to stop (MT3).",
		Edits: []Edit{{File: "cluster/health/cordons.go", Old: "case node.Cordoned():", New: "case false:"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "compaction-does-not-catch-up",
		Bug:   "A follower compacts before it has applied the latest deletes (MT4).",
		Edits: []Edit{{File: "raftstore/compaction/compaction.go", Old: "\tc.catchUp(ctx)\n", New: ""}},
		Suite: []string{"rules"},
	},
	{
		Name:  "compaction-ignores-held-tables",
		Bug:   "A compaction continues although a reader keeps it from freeing space (MT4).",
		Edits: []Edit{{File: "raftstore/compaction/compaction.go", Old: "(!space.Known || ", New: "(true || "}},
		Suite: []string{"rules"},
	},
	{
		Name:  "bundle-keeps-keys",
		Bug:   "A debug bundle has hot keys and the keys of slow requests (MT5).",
		Edits: []Edit{{File: "cmd/kvctl/internal/bundle/redact.go", Old: "m.Clear(field)", New: "_ = field"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "bundle-quotes-storage-errors",
		Bug:   "A debug bundle has the key that a quarantine's reason names (MT5).",
		Edits: []Edit{{File: "cmd/kvctl/internal/bundle/redact.go", Old: "\t\tredactText(m.Interface())\n", New: ""}},
		Suite: []string{"operator"},
	},
}
