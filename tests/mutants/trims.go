package mutants

// trims: what keeps large removals exact, and reclaims their space.
var trims = []Mutant{
	{
		Name:  "stale-member-is-visible",
		Bug:   "A lookup finds a member that a large removal has taken out of the order (CO6).",
		Edits: []Edit{{File: "internal/collection/elements.go", Old: "ok = !r.isStale(e)", New: "ok = true"}},
		Suite: []string{"trims"},
	},
	{
		Name:  "purge-deletes-returned-member",
		Bug:   "A purge deletes a member that was added to the removed range afterwards (CO6).",
		Edits: []Edit{{File: "internal/collection/stale.go", Old: "m.count > 0 && r.isStale(e)", New: "m.count > 0"}},
		Suite: []string{"trims"},
	},
	{
		Name:  "patch-ignores-range",
		Bug:   "A restore brings back the elements of a large trim (CO3).",
		Edits: []Edit{{File: "internal/collection/patch.go", Old: "r.applyRange(e)", New: ""}},
		Suite: []string{"trims"},
	},
	{
		Name:  "vote-trims-by-other-slots",
		Bug:   "A commit removes a range in another way than its vote, fails, and stops every replica (CO1).",
		Edits: []Edit{{File: "raftstore/state/twophase.go", Old: "d.prepares = true", New: ""}},
		Suite: []string{"purges"},
	},
	{
		Name:  "purge-takes-no-shard-version",
		Bug:   "A script reads a purged head on the leader, and finds a removed member on a follower (CO6).",
		Edits: []Edit{{File: "raftstore/state/collections.go", Old: "_, err := m.nextVersion()", New: "err := error(nil)"}},
		Suite: []string{"purges"},
	},
	{
		Name:  "purge-ignores-locks",
		Bug:   "A purge changes what a prepared transaction reads when it commits (CO6).",
		Edits: []Edit{{File: "raftstore/state/purge.go", Old: "; locked {", New: "; locked && false {"}},
		Suite: []string{"purges"},
	},
}
