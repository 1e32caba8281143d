package mutants

// bursts: the outdated commits and the turns of ADR 0085.
var bursts = []Mutant{
	{
		Name:  "outdated-commit-takes-its-turn",
		Bug:   "Commits that have already lost lock a busy key one after another (TX13).",
		Edits: []Edit{{File: "node/kvserver/steps.go", Old: "l.checkApplied(&op, w.Deadline, again)", New: "again(nil)"}},
		Suite: []string{"outdated"},
	},
	{
		Name:  "outdated-retry-is-refused",
		Bug:   "An Update whose answer was lost is refused because of its own writes (TX13).",
		Edits: []Edit{{File: "client/retry.go", Old: "c.forbidRefusal()", New: ""}},
		Suite: []string{"outdated"},
	},
	{
		Name:  "outdated-port-retry-refused",
		Bug:   "A command whose answer was lost is refused because of its own writes (TX13).",
		Edits: []Edit{{File: "node/kvserver/outdated.go", Old: "op.Txn.RefuseOutdated = false", New: ""}},
		Suite: []string{"outdated-ports"},
	},
	{
		Name:  "outdated-absence-is-final",
		Bug:   "A comparison fails although its key is absent again (TX13).",
		Edits: []Edit{{File: "raftstore/txn/outdated.go", Old: "if !staysFalse(changed) {", New: "if false {"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "outdated-retry-loses-its-versions",
		Bug:   "After a retry, a session can miss the transaction's writes (TX13).",
		Edits: []Edit{{File: "raftstore/txn/outdated.go", Old: "a.requested = a.plan", New: ""}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "updates-take-no-turns",
		Bug:   "All calls of a burst send commits that cannot succeed (TX14).",
		Edits: []Edit{{File: "client/update_pace.go", Old: "u.ticket.Enter(keys)", New: "u.ticket.Enter(keys[:0])"}},
		Suite: []string{"update-turns"},
	},
	{
		Name:  "update-commits-too-late",
		Bug:   "A call whose turn comes just before its deadline ends in doubt (TX14).",
		Edits: []Edit{{File: "client/update_pace.go", Old: "needed == 0 ||", New: "needed >= 0 ||"}},
		Suite: []string{"update-turns"},
	},
	{
		Name:  "write-is-retried-too-late",
		Bug:   "A write that was always refused ends in doubt, because its last retry had no time (TX14).",
		Edits: []Edit{{File: "client/driver.go", Old: "case c.waiting && d.tooLateToRetry(c, now):", New: ""}},
		Suite: []string{"update-turns"},
	},
	{
		Name:  "update-queue-stands-still",
		Bug:   "Stuck calls starve the others on their key (TX14).",
		Edits: []Edit{{File: "client/internal/turns/turns.go", Old: "q.admit(q.holders)", New: "q.admit(1)"}},
		Suite: []string{"update-turns"},
	},
}
