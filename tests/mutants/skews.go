package mutants

// skews: one node's wrong clock shows in no answer of the HTTP and Redis ports.
var skews = []Mutant{
	{
		Name: "own-clock-ends-a-key",
		Bug:  "A node deletes a key whose absolute expiration time has passed only by its own clock.",
		Edits: []Edit{{
			File: "node/resp/command/expiry.go",
			Old:  "case millis <= 0:",
			New:  "case remaining <= 0:",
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
			File: "raftstore/proposer.go",
			Old:  "\tentry.ProlongIdempotency()\n",
			New:  "",
		}},
		Suite: []string{"skew-sim"},
	},
}
