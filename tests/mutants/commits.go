package mutants

// commits: the parallel and delegated commits of ADR 0042.
var commits = []Mutant{
	{
		Name:  "commit-in-an-old-cluster",
		Bug:   "The new steps are proposed while replicas that cannot decode them may run.",
		Edits: []Edit{{File: "raftstore/txn/coordinator.go", Old: "feature.FastCommits", New: "feature.CrossSlotTxns"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-parallel-prepare-waits",
		Bug:   "A parallel prepare waits for a lock, which can deadlock (TX3).",
		Edits: []Edit{{File: "raftstore/state/twophase.go", Old: "res.Verdict == Locked || ", New: ""}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-fallback-keeps-its-id",
		Bug:   "A late release of the first attempt ends the fallback's locks, and a part is lost.",
		Edits: []Edit{{File: "raftstore/txn/coordinator.go", Old: "_, _ = c.random.Read(id[:])", New: "id[1] = byte(len(c.running))"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-begin-ignores-the-fence",
		Bug:   "A parallel attempt commits after one of its intents was released (TX7).",
		Edits: []Edit{{File: "raftstore/state/twophase.go", Old: "case s.conditional() &&", New: "case s.Kind == StepDecide &&"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-decision-ignores-the-fence",
		Bug:   "The second shard commits after the home shard has released its intent (TX7).",
		Edits: []Edit{{File: "raftstore/state/twophase.go", Old: "case s.conditional() &&", New: "case s.tries() &&"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-inquiry-raises-no-fence",
		Bug:   "An early intent is released although its record can still be written (TX7).",
		Edits: []Edit{{File: "raftstore/txn/recovery.go", Old: "if intents[0].Early {", New: "if false {"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-fence-not-handed-over",
		Bug:   "A split or merge lowers the fence of a slot (TX7).",
		Edits: []Edit{{File: "raftstore/state/fence.go", Old: "max(m.open.fence, to.open.fence)", New: "to.open.fence"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-fence-not-loaded",
		Bug:   "A restart lowers the fence (TX7).",
		Edits: []Edit{{File: "raftstore/state/fence.go", Old: "o.fence = c.limited", New: "_ = c.limited"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-decision-ignores-locks",
		Bug:   "A decision writes a key that another transaction has locked (TX5).",
		Edits: []Edit{{File: "raftstore/state/delegated.go", Old: "case m.blocks(b, op):", New: "case false:"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name: "commit-prepares-precede-the-begin",
		Bug:  "Healthy shards are locked for a home that is already silent (TX11).",
		Edits: []Edit{{
			File: "raftstore/txn/attempt.go",
			Old:  "\tif res, err := a.begin(",
			New:  "\tif parallel && len(others) > 1 {\n\t\ta.tryPrepareAll(ctx, others)\n\t}\n\tif res, err := a.begin(",
		}},
		Suite: []string{"txn-outage"},
	},
	{
		Name:  "commit-full-table-drops-the-answer",
		Bug:   "A decision is not recorded in a full request table, so a retry applies it again (TX8).",
		Edits: []Edit{{File: "raftstore/state/delegated.go", Old: "known.Verdict == TableFull", New: "known.Verdict == Locked"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-late-answer-not-recorded",
		Bug:   "A write with an idempotency key is applied again after a slow recovery (TX8).",
		Edits: []Edit{{File: "raftstore/state/delegated.go", Old: "if r.Client.ForIdempotency() {", New: "if false {"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-decision-ignores-its-room",
		Bug:   "The second shard commits a transaction that the coordinator refuses as too large.",
		Edits: []Edit{{File: "raftstore/state/delegated.go", Old: "if vote.Bytes() > s.Room {", New: "if false {"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "commit-decisions-not-paused",
		Bug:   "Delegated decisions continue while a backup takes its cut.",
		Edits: []Edit{{File: "node/kvserver/steps.go", Old: "decides := op.Step.Kind == state.StepDecide", New: "decides := false"}},
		Suite: []string{"txn-decide"},
	},
}
