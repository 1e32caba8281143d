package mutants

// copysets has the bugs of placing shards on sets of nodes, and of reading ranges from those (ADR 0105).
var copysets = []Mutant{
	{
		Name:  "copyset-ignores-zones",
		Bug:   "A copyset has two nodes of one zone although another zone is available.",
		Edits: []Edit{{File: "node/placement/copysets.go", Old: "+2 <= most &&", New: "+9 <= most &&"}},
		Suite: []string{"copyset-plans"},
	},
	{
		Name:  "copyset-dissolved-by-restart",
		Bug:   "An unreachable node loses its copyset at once.",
		Edits: []Edit{{File: "node/placement/copysets.go", Old: "if n.Condition == Leaving {", New: "if n.Condition != Open {"}},
		Suite: []string{"copyset-plans"},
	},
	{
		Name:  "copysets-after-upgrade",
		Bug:   "An upgrade moves the data of an existing cluster.",
		Edits: []Edit{{File: "node/controller/copysets.go", Old: "return plan.GetCopysets(), err", New: "return plan != nil, err"}},
		Suite: []string{"copysets"},
	},
	{
		Name:  "covers-share-a-node",
		Bug:   "All scans of a client go to the same nodes.",
		Edits: []Edit{{File: "client/scan_cover.go", Old: "costs[sh.node] *= 2", New: "costs[sh.node] *= 1"}},
		Suite: []string{"covers"},
	},
	{
		Name:  "check-asks-every-leader",
		Bug:   "The check of a range involves every node.",
		Edits: []Edit{{File: "node/rangecheck/route.go", Old: "if spansShards && !req.askLeaders {", New: "if spansShards && false {"}},
		Suite: []string{"covers"},
	},
	{
		Name:  "copysets-weigh-unknown-shards",
		Bug:   "A restart exchanges shards between copysets.",
		Edits: []Edit{{File: "node/placement/homes.go", Old: "weighed := p.knowsWeights()", New: "weighed := true"}},
		Suite: []string{"copyset-plans"},
	},
	{
		Name:  "copysets-fill-a-node",
		Bug:   "A node receives its shards although it cannot give the others away.",
		Edits: []Edit{{File: "node/placement/homes.go", Old: " && !crowded[to]", New: ""}},
		Suite: []string{"copyset-plans"},
	},
	{
		Name:  "check-believes-a-new-follower",
		Bug:   "A check fails because a follower lacks history that the leaders have.",
		Edits: []Edit{{File: "node/rangecheck/route.go", Old: "shares[i].standsIn = true", New: "shares[i].standsIn = false"}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "copysets-forgotten-in-a-drain",
		Bug:   "Draining one of six nodes reshuffles both sets.",
		Edits: []Edit{{File: "node/controller/copysets.go", Old: "len(next.Sets) == 0 || ", New: ""}},
		Suite: []string{"copysets"},
	},
	{
		Name:  "covers-ignore-zones",
		Bug:   "No set of nodes for a scan lies in one zone.",
		Edits: []Edit{{File: "client/scan_cover.go", Old: "if node.Zone == \"\" || ofZone[node.Zone] == 0 {", New: "if true {"}},
		Suite: []string{"client"},
	},
	{
		Name:  "cover-keeps-an-empty-share",
		Bug:   "A scan panics if its node fails while it is being chosen.",
		Edits: []Edit{{File: "client/scan_cover.go", Old: "if len(sh.slots) > 0 {", New: "if len(sh.slots) >= 0 {"}},
		Suite: []string{"client"},
	},
	{
		Name:  "history-slows-a-repair",
		Bug:   "History transfers take the bandwidth of a snapshot.",
		Edits: []Edit{{File: "raftstore/snapshot/limiter.go", Old: "spareShare = 1.0 / 64", New: "spareShare = 1.0"}},
		Suite: []string{"snapshot"},
	},
	{
		Name:  "inherited-results-split-again",
		Bug:   "The request results that a split has copied cause another split.",
		Edits: []Edit{{File: "node/controller/tables.go", Old: "= f.requests, rec.ArcEpoch, now", New: "= 0, rec.ArcEpoch, now"}},
		Suite: []string{"operations"},
	},
	{
		Name:  "check-asks-a-deposed-node",
		Bug:   "The check of a range keeps asking a node that has lost all leaderships.",
		Edits: []Edit{{File: "node/rangecheck/route.go", Old: "return leading[node] == 0", New: "return false"}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-awaits-the-wrong-election",
		Bug:   "The check of a range waits for a hung node, because it watches a shard that the node only follows.",
		Edits: []Edit{{File: "node/rangecheck/peers.go", Old: "cmp.Or(s.leads, first.Shard)", New: "cmp.Or(first.Shard, s.leads)"}},
		Suite: []string{"range-checks"},
	},
}
