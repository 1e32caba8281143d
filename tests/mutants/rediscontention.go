package mutants

// redisContention: what keeps long scripts, bursts and bulk loads going (ADR 0086).
var redisContention = []Mutant{
	{
		Name:  "long-script-not-renewed",
		Bug:   "Plain writes starve a script that runs for more than four seconds (GC9).",
		Edits: []Edit{{File: "node/kvserver/ordered.go", Old: "p.shards[0].group.Locks().Renew(id)", New: ""}},
		Suite: []string{"redis-contention"},
	},
	{
		Name:  "writer-gives-up-behind-a-script",
		Bug:   "A write is refused while a long script has reserved its key (X7).",
		Edits: []Edit{{File: "node/executor/lane.go", Old: "l.extendForReservation(ctx, numbers)", New: ""}},
		Suite: []string{"redis-contention"},
	},
	{
		Name:  "watch-losers-retry-at-once",
		Bug:   "Each commit on a watched key costs an attempt of every client (GC10).",
		Edits: []Edit{{File: "node/resp/transaction.go", Old: "c.awaitWatchTurn(keys)", New: ""}},
		Suite: []string{"redis-contention"},
	},
	{
		Name:  "reset-keeps-parallel-pipelines",
		Bug:   "A pooled connection passes its weaker order on to its next user (RP2).",
		Edits: []Edit{{File: "node/resp/session.go", Old: "c.order = configuredOrder", New: ""}},
		Suite: []string{"redis-contention"},
	},
}
