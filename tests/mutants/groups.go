package mutants

// consumerGroups: the pending entries of streams (CG1 to CG3).
var consumerGroups = []Mutant{
	{
		Name:  "claimed-entry-has-two-owners",
		Bug:   "A claimed entry stays in the list of its previous consumer (CG1).",
		Edits: []Edit{{File: "internal/collection/grouppending.go", Old: "g.unlist(old)", New: ""}},
		Suite: []string{"groups"},
	},
	{
		Name:  "deleted-consumer-keeps-entries",
		Bug:   "The entries of a deleted consumer stay pending until they are purged (CG2).",
		Edits: []Edit{{File: "internal/collection/grouppending.go", Old: "found && !g.isAbandoned(p)", New: "found"}},
		Suite: []string{"groups"},
	},
	{
		Name:  "group-read-exceeds-the-budget",
		Bug:   "A consumer without COUNT is refused for as long as it has a backlog (CG3).",
		Edits: []Edit{{File: "internal/collection/groupread.go", Old: " && d.bytes <= maxDeliveryBytes", New: ""}},
		Suite: []string{"groups"},
	},
	{
		Name:  "delivery-is-not-pending",
		Bug:   "An entry is lost if its consumer does not get or finish it (CG1).",
		Edits: []Edit{{File: "internal/collection/groupread.go", Old: "if !noAck {", New: "if noAck {"}},
		Suite: []string{"groups"},
	},
	{
		Name:  "groups-share-their-waiters",
		Bug:   "Blocked consumers are not woken by the entries of their own group (BL1, BL2).",
		Edits: []Edit{{File: "node/blocking/wait.go", Old: "Group: r.Group, ", New: ""}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "manifest-hides-groups",
		Bug:   "An older kvctl begins to restore a backup with consumer groups (BK4).",
		Edits: []Edit{{File: "cluster/backup/create.go", Old: "m.Format += extension5", New: "m.Format += extension"}},
		Suite: []string{"collection-copies"},
	},
}
