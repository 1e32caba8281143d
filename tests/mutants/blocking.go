package mutants

// blocking: the waits of Redis clients (BL1 to BL4), and pops in doubt (X5).
var blocking = []Mutant{
	{
		Name:  "blocking-forgets-order",
		Bug:   "A new leader queues tickets in the order of their arrival (BL1).",
		Edits: []Edit{{File: "node/blocking/server.go", Old: "now.Add(-time.Duration(t.AgeUs) * time.Microsecond)", New: "now"}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "blocking-keeps-dead-queues",
		Bug:   "Tickets stay on a replica whose changes are no longer followed (BL3).",
		Edits: []Edit{{File: "node/blocking/feed.go", Old: "q.dropLocked() // BL3", New: "_ = q"}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "blocking-keeps-reservation",
		Bug:   "The element of a waiter that has died wakes nobody else (BL3).",
		Edits: []Edit{{File: "node/blocking/queue.go", Old: "q.invalidateLocked() // it may not have popped (BL3)", New: ""}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "blocking-retries-for-nobody",
		Bug:   "A pop is retried after its connection has closed (BL4, X6).",
		Edits: []Edit{{File: "node/resp/closewatch.go", Old: "w.closed.Store(true)", New: ""}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "group-pops-for-nobody",
		Bug:   "A group commits the pops of a connection that has closed (X6).",
		Edits: []Edit{{File: "node/resp/engine/group.go", Old: "Abandoned: g.abandoned", New: "Abandoned: nil"}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "pop-id-expires-early",
		Bug:   "A shard forgets the reply to a pop that is still being retried (X5).",
		Edits: []Edit{{File: "node/executor/do.go", Old: "lifetime += popTimeout", New: ""}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "pop-in-doubt-given-up",
		Bug:   "A pop in doubt is given up like any other write (X5).",
		Edits: []Edit{{File: "node/executor/pops.go", Old: "p.inDoubt && Pops", New: "false && p.inDoubt && Pops"}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "blocking-offers-half-a-list",
		Bug:   "A waiting worker gets WRONGTYPE while its list is restored (BL5).",
		Edits: []Edit{{File: "node/blocking/feed.go", Old: "head.Count = 0", New: ""}},
		Suite: []string{"blocking"},
	},
}
