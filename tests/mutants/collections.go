package mutants

// collections: what keeps the elements of a collection until nobody needs them.
var collections = []Mutant{
	{
		Name:  "live-collection-is-reclaimed",
		Bug:   "A reclaim trusts its proposer, and deletes the elements of a collection that exists (RS5).",
		Edits: []Edit{{File: "raftstore/state/garbage.go", Old: "return head.ID == g.ID, err", New: "return head.Count < 0, err"}},
		Suite: []string{"stored-collections"},
	},
	{
		Name:  "large-reply-is-reclaimed-early",
		Bug:   "A popped element is deleted while a retry can still ask for it (RS6).",
		Edits: []Edit{{File: "raftstore/state/garbage.go", Old: " || g.Due > m.position.ShardTime", New: ""}},
		Suite: []string{"stored-collections"},
	},
	{
		Name:  "collections-have-no-budget",
		Bug:   "A command can occupy the apply loop and its memory without a limit (CO2).",
		Edits: []Edit{{File: "internal/collection/budget.go", Old: "r.cost.exceeds(r.rules.Budget())", New: "false"}},
		Suite: []string{"stored-collections"},
	},
}
