package mutants

// skews: one node's wrong clock shows in no answer of the HTTP and Redis ports.
var skews = []Mutant{
	{
		Name:  "delay-looks-like-a-wrong-clock",
		Bug:   "A slow link or a pause is reported as a wrong clock.",
		Edits: []Edit{{File: "node/status/clockcheck/checker.go", Old: "min(max(r.theirs, r.before), r.after)", New: "r.after"}},
		Suite: []string{"clock-check"},
	},
	{
		Name:  "one-peer-outvotes-a-clock",
		Bug:   "A correct clock is reported because a peer has a wrong one.",
		Edits: []Edit{{File: "node/status/clockcheck/checker.go", Old: "needed := members/2 + 1", New: "needed := 1"}},
		Suite: []string{"clock-check"},
	},
	{
		Name: "own-clock-ends-a-key",
		Bug:  "A node deletes a key whose absolute expiration time has passed only by its own clock.",
		Edits: []Edit{{
			File: "node/resp/command/expiry.go",
			Old:  "case millis <= 0:",
			New:  "case millis <= 0, unit.absolute && millis <= now:",
		}},
		Suite: []string{"skew-sim"},
	},
	{
		Name: "ttl-by-own-clock",
		Bug:  "TTL, the conditions of EXPIRE and scripts go by the clock of the node that got the command.",
		Edits: []Edit{{
			File: "node/resp/command/expiry.go",
			Old:  "\t\treturn a.ShardTimeUs\n",
			New:  "\t\treturn max(uint64(env.Now().UnixMicro()), a.ShardVersion)\n",
		}},
		Suite: []string{"skew-sim"},
	},
	{
		Name: "slow-clock-shortens-idempotency",
		Bug:  "A slow clock shortens the life of an idempotency key, and a retry is applied again.",
		Edits: []Edit{{
			File: "raftstore/group/writes/proposer.go",
			Old:  "\tentry.ProlongIdempotency()\n",
			New:  "",
		}},
		Suite: []string{"skew-sim"},
	},
}
