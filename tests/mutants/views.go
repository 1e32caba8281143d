package mutants

// views: what keeps one side of a partition from deciding for the cluster (ADR 0021).
var views = []Mutant{
	{
		Name:  "declared-dead-by-one-view",
		Bug:   "A node is removed from the cluster although only the controller cannot reach it (P11).",
		Edits: []Edit{{File: "node/controller/links.go", Old: "n.Alive = n.Alive ||", New: "n.Alive = n.Alive &&"}},
		Suite: []string{"broken-links"},
	},
	{
		Name:  "transfer-is-not-relayed",
		Bug:   "A leader stays at a broken link because the controller cannot reach it (P11).",
		Edits: []Edit{{File: "node/controller/links.go", Old: "transfer = c.shards.RelayTransfer", New: ""}},
		Suite: []string{"broken-links"},
	},
	{
		Name:  "low-leader-yields-to-broken-link",
		Bug:   "A node that is low on space makes a leader of one that some nodes cannot reach (P11).",
		Edits: []Edit{{File: "node/store.go", Old: "n.checkLinks", New: "nil"}},
		Suite: []string{"broken-links"},
	},
	{
		Name:  "low-node-cannot-bypass-a-link",
		Bug:   "Leaders stay at a broken link because the only other voter is low on space (P11).",
		Edits: []Edit{{File: "node/controller/links.go", Old: "if allPoorlyLinked {", New: "if allPoorlyLinked && false {"}},
		Suite: []string{"broken-links"},
	},
	{
		Name:  "rebalancing-ignores-broken-links",
		Bug:   "A shard loses the only replica that all nodes reach (P11).",
		Edits: []Edit{{File: "node/controller/survey.go", Old: "v.Even && len(c.broken) > 0", New: "false"}},
		Suite: []string{"broken-links"},
	},
	{
		Name:  "change-sent-twice",
		Bug:   "kvctl sends a change to another endpoint, although the first may have begun it.",
		Edits: []Edit{{File: "cmd/kvctl/internal/admin/route.go", Old: "sent != wire.MaybeSent && ", New: ""}},
		Suite: []string{"admin-routes"},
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
	{
		Name: "status-from-one-view",
		Bug:  "The status of a node that is cut off advises the recovery of healthy shards.",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/admin/views.go",
			Old:  "!view.HasGaps() || enough(status)",
			New:  "true",
		}},
		Suite: []string{"operator"},
	},
	{
		Name: "silence-taken-for-death",
		Bug:  "The status advises a recovery although the missing nodes may be serving out of reach.",
		Edits: []Edit{{
			File: "cluster/health/partitions.go",
			Old:  "holders[n.ID] && s.mayRun(n)",
			New:  "false",
		}},
		Suite: []string{"diagnosis"},
	},
	{
		Name: "node-asks-no-witness",
		Bug:  "For an older kvctl, a node gives up members that its peers reach.",
		Edits: []Edit{{
			File: "node/status/views.go",
			Old:  "views.Network{Dial: p.dial}.Confirm(ctx, p.view(), premise)",
			New:  "views.Network{Dial: p.dial}.Confirm(ctx, p.view(), func(*views.Survey) error { return nil })",
		}},
		Suite: []string{"witnesses"},
	},
}
