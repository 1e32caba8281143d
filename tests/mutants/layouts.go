package mutants

// layouts has the bugs of the advice to use fewer shards, and of splits for load (ADR 0120).
var layouts = []Mutant{
	{
		Name:  "advice-is-split-again",
		Bug:   "The advised shards would be split by the same load.",
		Edits: []Edit{{File: "node/layoutcost/advice.go", Old: "return nearlySplits(sample, c, shardmap.Arcs(a.Shards))", New: "return false"}},
		Suite: []string{"layout-costs"},
	},
	{
		Name:  "split-despite-advice",
		Bug:   "A shard is split although fewer shards would be much cheaper.",
		Edits: []Edit{{File: "node/layoutcost/splits.go", Old: "len(merges(sample, next, nearAdvice)) > 0 {", New: "false {"}},
		Suite: []string{"layout-costs"},
	},
	{
		Name:  "advice-for-lucky-borders",
		Bug:   "Fewer shards are advised for gets, because other borders would separate two hot keys.",
		Edits: []Edit{{File: "node/layoutcost/advice.go", Old: " && now.total >= least*then.total", New: ""}},
		Suite: []string{"layout-costs"},
	},
	{
		Name:  "advice-when-idle",
		Bug:   "A few transactions per second lead to advice.",
		Edits: []Edit{{File: "node/controller/layout.go", Old: "const minCrossShard = 10", New: "const minCrossShard = 0"}},
		Suite: []string{"layout-decisions"},
	},
	{
		Name:  "advice-ignores-data",
		Bug:   "The advised shards would be nearly large enough for a split.",
		Edits: []Edit{{File: "node/controller/layout.go", Old: "Bytes: excessShare * s.Bytes", New: "Bytes: s.Bytes"}},
		Suite: []string{"layout-decisions"},
	},
	{
		Name:  "layout-from-partial-sample",
		Bug:   "Decisions ignore the requests of an older node.",
		Edits: []Edit{{File: "node/controller/requests.go", Old: "len(samples) < len(reachable)", New: "len(samples) == 0"}},
		Suite: []string{"layout-decisions"},
	},
	{
		Name:  "split-for-spread-gets",
		Bug:   "A shard is split for gets that its followers already share.",
		Edits: []Edit{{File: "node/controller/requests.go", Old: "case leaders[rec.Shard] == sample.GetNodeId():", New: "case leaders[rec.Shard] != \"\":"}},
		Suite: []string{"layout-decisions"},
	},
	{
		Name:  "split-of-idle-leader",
		Bug:   "The default split-load splits a shard whose leader has room.",
		Edits: []Edit{{File: "node/controller/loads.go", Old: "l.recent[shard].leaderBusy < lasting", New: "false"}},
		Suite: []string{"layout-decisions"},
	},
	{
		Name:  "balance-split-for-hot-slot",
		Bug:   "One hot slot causes splits to balance the nodes.",
		Edits: []Edit{{File: "node/controller/policy.go", Old: "p.loads.skewed(p.shards) && placement", New: "false && placement"}},
		Suite: []string{"layout-decisions"},
	},
}
