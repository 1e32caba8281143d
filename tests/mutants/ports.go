package mutants

// ports has the bugs in the Redis and HTTP ports.
var ports = []Mutant{
	{
		Name: "redis-group-ignores-conflict",
		Bug:  "A group replies although its comparisons have failed (GC1).",
		Edits: []Edit{{
			File: "node/ports/resp/engine/group.go",
			Old:  "case command.Conflict(answer):",
			New:  "case false:",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "redis-group-repeated-in-doubt",
		Bug:  "The commands of a group with an unknown outcome are run again (GC2).",
		Edits: []Edit{{
			File: "node/ports/resp/engine/group.go",
			Old:  "case answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OUTCOME_UNKNOWN:",
			New:  "case false:",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "unary-write-sent-twice",
		Bug:  "A unary write is sent again when its leader is slow to respond, although it has no request ID (K5).",
		Edits: []Edit{{
			File: "node/data/kvserver/forward.go",
			Old:  " && l.op[0].Number != 0",
			New:  "",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name: "port-retry-overtaken",
		Bug:  "A refused write is retried after a later write of its slot was applied (X2).",
		Edits: []Edit{{
			File: "node/data/executor/lane.go",
			Old:  "case retry && i >= served[slotOf(op)]:",
			New:  "case retry:",
		}},
		Suite: []string{"executor"},
	},
	{
		Name: "port-write-without-request-id",
		Bug:  "A forwarded write whose answer is lost is applied again by its retry (X3).",
		Edits: []Edit{{
			File: "node/data/executor/do.go",
			Old:  "numbers.first+uint64(i), numbers.lowestOpen",
			New:  "uint64(0*i), 0",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "port-doubt-forgotten",
		Bug:  "The refusal of a retry is reported as \"not applied\", although an earlier attempt may have been (X4).",
		Edits: []Edit{{
			File: "node/data/leadersearch/outcome.go",
			Old:  "p.InDoubt || kindOf(a)",
			New:  "kindOf(a)",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-pipeline-in-parallel",
		Bug:  "The plain port applies the writes of a pipeline on different shards in any order (RP2).",
		Edits: []Edit{{
			File: "node/ports/resp/engine/pipeline.go",
			Old:  "if len(commands) > 1 && s.client.OrderBySlot() {",
			New:  "if true {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-script-loses-update",
		Bug:  "A script commits although a key that it has read was changed meanwhile (RP4).",
		Edits: []Edit{{
			File: "node/ports/resp/command/view.go",
			Old:  "if e.read {",
			New:  "if false {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-mget-torn",
		Bug:  "MGET returns the first values that it reads from each shard (RP5).",
		Edits: []Edit{{
			File: "node/ports/resp/engine/pipeline.go",
			Old:  "if c.mayBeTorn() {",
			New:  "if false {",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "redis-select-ignored",
		Bug:  "A connection whose SELECT was refused goes on to flush database 0 (RP6).",
		Edits: []Edit{{
			File: "node/ports/resp/dispatch.go",
			Old:  "if c.noDatabase {",
			New:  "if false {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name:  "view-trusts-unconfirmed-reads",
		Bug:   "A cut-off leader answers a script from its own replica (LR1).",
		Edits: []Edit{{File: "node/ports/resp/command/reads.go", Old: "slices.ContainsFunc(answers, unconfirmed)", New: "false"}},
		Suite: []string{"replica-reads"},
	},
}
