package mutants

// reshards has the bugs of changing the number of shards (ADR 0119).
var reshards = []Mutant{
	{
		Name:  "reshard-accepts-any-number",
		Bug:   "A number that the data forbids is accepted (PM12).",
		Edits: []Edit{{File: "node/controller/reshardcommand.go", Old: "if !found {", New: "if !found || n > 0 {"}},
		Suite: []string{"reshards"},
	},
	{
		Name:  "reshard-merges-over-a-limit",
		Bug:   "A reshard makes a shard that is split again at once (PM12).",
		Edits: []Edit{{File: "node/controller/reshard.go", Old: "merged.Exceeds(splitBytes) != placement.NoLimit", New: "false"}},
		Suite: []string{"reshard-rules"},
	},
	{
		Name:  "reshard-trusts-the-map",
		Bug:   "A reshard is done although a split is missing from the map (PM11).",
		Edits: []Edit{{File: "node/controller/reshard.go", Old: "contentsOf(m, status); err != nil {", New: "contentsOf(m, status); err != nil && false {"}},
		Suite: []string{"reshard-rules"},
	},
	{
		Name:  "reshard-ends-its-successor",
		Bug:   "A deposed controller overwrites a newer target (PM11).",
		Edits: []Edit{{File: "node/catalog/shardcount.go", Old: "target.GetId() == outcome.GetId() && ", New: ""}},
		Suite: []string{"reshard-rules"},
	},
	{
		Name:  "reshard-does-not-hold",
		Bug:   "The shards are split again for the nodes after a reshard (PM11).",
		Edits: []Edit{{File: "node/catalog/shardcount.go", Old: "int(target.GetNodes())", New: "0"}},
		Suite: []string{"reshard-rules"},
	},
	{
		Name:  "reshard-races-with-rebalancing",
		Bug:   "Shards are copied to another copyset just before they are merged (PM11).",
		Edits: []Edit{{File: "node/controller/loop.go", Old: "if view.Even && c.rebalancingWaits(", New: "if false && c.rebalancingWaits("}},
		Suite: []string{"reshards"},
	},
}
