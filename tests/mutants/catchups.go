package mutants

// catchUps: what holds a rolling restart back until the next node can stop.
var catchUps = []Mutant{
	{
		Name: "shards-ignores-lag",
		Bug:  "/shards succeeds while a replica needs a snapshot, so the next restart stops writes.",
		Edits: []Edit{{
			File: "node/status/readiness.go",
			Old:  "if !s.NonVoter && !s.CaughtUp {",
			New:  "if false {",
		}},
		Suite: []string{"rolling-restart"},
	},
	{
		Name: "status-ignores-lag",
		Bug:  "The status is healthy while a replica needs a snapshot, so the next restart stops writes.",
		Edits: []Edit{{
			File: "cluster/health/lag.go",
			Old:  "r.Problem, r.Lagging = lag, true",
			New:  "_ = lag",
		}},
		Suite: []string{"rolling-restart"},
	},
}
