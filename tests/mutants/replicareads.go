package mutants

// replicaReads: what keeps scripts correct and making progress without a quorum for each read (ADR 0061).
var replicaReads = []Mutant{
	{
		Name:  "view-trusts-unconfirmed-reads",
		Bug:   "A cut-off leader answers a script from its own replica (LR1).",
		Edits: []Edit{{File: "node/resp/command/reads.go", Old: "slices.ContainsFunc(answers, unconfirmed)", New: "false"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-abort-not-confirmed",
		Bug:   "A script fails because of a value that may be stale (LR1).",
		Edits: []Edit{{File: "node/resp/engine/confirm.go", Old: "g.confirmAbort(view)", New: "false"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-takes-time-from-replica",
		Bug:   "A script takes the last write of a replica for the present time (LR2).",
		Edits: []Edit{{File: "node/resp/engine/reader.go", Old: "max(leaderTime, a.ShardVersion)", New: "a.ShardVersion"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-uses-expired-key",
		Bug:   "A script runs on a key that has expired (LR3).",
		Edits: []Edit{{File: "node/resp/engine/reader.go", Old: "a.ExpiresUs != 0", New: "false"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-reads-lagging-replica",
		Bug:   "A replica that is behind makes every run of a script conflict (LR3).",
		Edits: []Edit{{File: "node/resp/engine/reader.go", Old: "a.ShardVersion >= b.version", New: "true"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-skips-quorum-across-shards",
		Bug:   "A group locks several shards although one has not shown a quorum (GC4).",
		Edits: []Edit{{File: "node/resp/engine/reader.go", Old: "len(first.shards) != 1", New: "len(first.shards) == 0"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-keeps-its-guesses",
		Bug:   "A dry run counts as a real one, so its reads are never batched (LR4).",
		Edits: []Edit{{File: "node/resp/engine/group.go", Old: "if g.isDry() {", New: "if false {"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-never-reserves",
		Bug:   "Plain commands starve a script or a move (GC9).",
		Edits: []Edit{{File: "node/resp/engine/group.go", Old: "g.reserve(view)", New: "false"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "slow-script-runs-once",
		Bug:   "A script whose run outlasts the retry deadline fails at its first conflict (LR5).",
		Edits: []Edit{{File: "node/resp/engine/single.go", Old: "j.runs < minRuns", New: "false"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "script-pays-for-its-reads",
		Bug:   "A distant cluster stops a script that is making progress (LR5).",
		Edits: []Edit{{File: "node/resp/timelimit/limit.go", Old: "l == nil", New: "true"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-baseline-falls",
		Bug:   "A view combines a head with the records of an older replica (LR3).",
		Edits: []Edit{{File: "node/resp/engine/reader.go", Old: "max(b.version, a.ShardVersion)", New: "a.ShardVersion"}},
		Suite: []string{"redis-engine"},
	},
	{
		Name:  "dry-run-guesses-without-end",
		Bug:   "A loop that waits for a key reads a hundred thousand others (LR4).",
		Edits: []Edit{{File: "node/resp/engine/dryrun.go", Old: "cmp.Or(g.dry.maxGuesses, firstGuesses)", New: "cmp.Or(-1)"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "view-keeps-its-reservation",
		Bug:   "Writers wait for a script that has ended (GC9).",
		Edits: []Edit{{File: "node/resp/engine/reservation.go", Old: "remaining < worthReleasing", New: "remaining < time.Hour"}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "reserved-run-reads-one-by-one",
		Bug:   "A distant script never fits its reservation (GC9).",
		Edits: []Edit{{File: "node/resp/engine/group.go", Old: "g.fetchUndeclared(view)", New: ""}},
		Suite: []string{"replica-reads"},
	},
	{
		Name:  "reader-reserves-for-long",
		Bug:   "A user who may only read a key stops its writers for seconds (TX10).",
		Edits: []Edit{{File: "raftstore/locks/reservation.go", Old: "u.dropSharedClaims()", New: ""}},
		Suite: []string{"locks"},
	},
}
