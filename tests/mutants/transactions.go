package mutants

// transactions has the bugs in transactions across shards.
var transactions = []Mutant{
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
		Name:  "commit-full-table-drops-the-answer",
		Bug:   "A decision is not recorded in a full request table, so a retry applies it again (TX8).",
		Edits: []Edit{{File: "raftstore/state/delegated.go", Old: "known.Verdict == TableFull", New: "known.Verdict == Locked"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "lock-first-sharer-unlocks",
		Bug:   "A shared lock ends with its first holder (TX5).",
		Edits: []Edit{{File: "raftstore/state/locking.go", Old: "if len(l.holders) == 0 {", New: "if true {"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name: "txn-intent-dropped-by-age",
		Bug:  "A participant drops an old intent although the home shard has committed it (TX1).",
		Edits: []Edit{{
			File: "raftstore/txn/recovery.go",
			Old:  "return err == nil && !res.Detail.Found",
			New:  "_ = res\n\treturn err == nil",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-record-deleted-at-commit",
		Bug:  "A commit deletes its record, so a slow participant finds none and drops its part (TX1).",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  "if len(rest) == 0 {",
			New:  "if true {",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-forgotten-unresolved",
		Bug:  "Recovery deletes a committed record although a shard has not resolved it (TX1).",
		Edits: []Edit{{
			File: "raftstore/txn/recovery.go",
			Old:  "return false // TX1",
			New:  "_ = kind",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-resolve-ignores-the-arc",
		Bug:  "After a split the parent acknowledges a resolve for the child's slots, whose intents are then dropped (TX1).",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  " && arc.Contains(s.Parts[len(s.Parts)-1].Slot)",
			New:  "",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-commit-without-a-record",
		Bug:  "A coordinator commits after another leader has aborted its attempt and released some of its intents (TX2).",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  "record == nil {\n\t\treturn Aborted, nil\n",
			New:  "record == nil {\n\t\trecord = &TxnRecord{Attempt: op.Step.Attempt, Home: op.Step.Home}\n",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-abort-after-commit",
		Bug:  "An abort that comes after the commit deletes the committed record (TX2).",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  "case record != nil && record.Committed:",
			New:  "case record != nil && record.Committed && s.Kind != StepAbort:",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-unknown-commit-aborted",
		Bug:  "A commit whose answer was lost is reported as not applied, and its intents are released (TX2).",
		Edits: []Edit{{
			File: "raftstore/txn/attempt.go",
			Old:  "case kverr.KindOf(err) == kverr.OutcomeUnknown || res.Verdict == state.Committed:",
			New:  "case res.Verdict == state.Committed:",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-old-result-kept-differently",
		Bug:  "A new replica keeps a result that replicas of the previous release drop, so they diverge.",
		Edits: []Edit{{
			File: "raftstore/state/detail.go",
			Old:  "<= txnsize.SmallParts",
			New:  "<= txnsize.SmallParts/2",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "txn-step-sent-twice",
		Bug:  "A commit whose connection broke is sent again, finds no record, and is reported as aborted (TX2).",
		Edits: []Edit{{
			File: "node/data/leadersearch/outcome.go",
			Old:  "kind := kverr.OutcomeUnknown",
			New:  "kind := kverr.Unavailable",
		}},
		Suite: []string{"txn-server"},
	},
	{
		Name:  "txn-blind-before-version-5",
		Bug:   "The steps of earlier releases are applied without reads, so replicas of two releases differ.",
		Edits: []Edit{{File: "raftstore/state/blind.go", Old: " || d.rules < Rules5", New: ""}},
		Suite: []string{"state"},
	},
	{
		Name:  "txn-split-loses-held-intents",
		Bug:   "The intents and records that a split hands over are never written.",
		Edits: []Edit{{File: "raftstore/state/intents.go", Old: "to.open.writer.flush(w)", New: "m.open.writer.flush(w)"}},
		Suite: []string{"state"},
	},
	{
		Name: "txn-commit-not-recorded",
		Bug:  "A commit leaves no answer in the request table, so a retry is applied again (TX2).",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  "m.requests.record(r, &answer)",
			New:  "_ = answer",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-prepare-version-ignored",
		Bug:  "A delayed prepare brings an intent back, and a repeated resolve applies it again.",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  "if intent.Version == p.Version {",
			New:  "if p.Version != 0 {",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-retry-answered-early",
		Bug:  "A retry is answered from the request table while a shard has not applied the writes (TX4).",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  "if known.Repeated && m.resolving(r) {",
			New:  "if false {",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-answered-unresolved",
		Bug:  "The client is answered although a shard did not acknowledge its resolve (TX4).",
		Edits: []Edit{{
			File: "raftstore/txn/resolve.go",
			Old:  "\t\tcase slices.ContainsFunc(parts, applies):\n",
			New:  "\t\tcase false:\n",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-compared-keys-not-locked",
		Bug:  "Keys that are only compared or read are not locked, which allows write skew (TX5).",
		Edits: []Edit{{
			File: "raftstore/state/locking.go",
			Old:  "range i.Claims() {\n",
			New:  "range i.Claims() {\n\t\tif !exclusive {\n\t\t\tcontinue\n\t\t}\n",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-absent-keys-not-locked",
		Bug:  "A key that does not exist is not locked, so two transactions both find it absent (TX5).",
		Edits: []Edit{{
			File: "raftstore/state/twophase.go",
			Old:  "\tout.Vote = vote",
			New:  "\tfor _, k := range d.keys {\n\t\tif !k.exists {\n\t\t\tdelete(m.open.locked, string(k.key))\n\t\t}\n\t}\n\tout.Vote = vote",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-put-ignores-locks",
		Bug:  "A put lands between a transaction's vote and its resolve (TX5).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "if m.blocks(b, op) {",
			New:  "if op.Kind != OpPut && m.blocks(b, op) {",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-sweep-ignores-locks",
		Bug:  "A key expires between the vote of an add and its resolve, so another sum is stored than was answered (TX5).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "if m.blocks(b, op) {",
			New:  "if op.Kind != OpSweep && m.blocks(b, op) {",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "flush-locks-nothing",
		Bug:  "A write is applied in one shard after a flush has emptied another, and is then flushed too (FL1).",
		Edits: []Edit{
			{File: "raftstore/state/locking.go", Old: "if m.open.flushLocks(op) { // FL1", New: "if false {"},
			{File: "raftstore/txn/locks/flush.go", Old: "if u.continues {", New: "if true {"},
		},
		Suite: []string{"flush-faults"},
	},
	{
		Name: "txn-locks-not-rebuilt",
		Bug:  "After a restart or snapshot a replica has the intents but not their locks, and applies a put that the others refuse (RS4).",
		Edits: []Edit{{
			File: "raftstore/state/intents.go",
			Old:  "\t\t\to.lock(intent)\n",
			New:  "\t\t\to.intents[id], o.bytes = intent, o.bytes+len(intent.stored)\n",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-split-leaves-intents",
		Bug:  "A split leaves the intents and records of the child's slots in the parent.",
		Edits: []Edit{{
			File: "raftstore/state/split.go",
			Old:  "open: newOpenTxns()}, s.Child.Arc)",
			New:  "open: newOpenTxns()}, shardmap.Arc{})",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-merge-drops-intents",
		Bug:  "A merge drops the intents and records of the right shard.",
		Edits: []Edit{{
			File: "raftstore/state/merge.go",
			Old:  "right.handOver(w, m, right.record.Arc)",
			New:  "right.handOver(w, m, shardmap.Arc{})",
		}},
		Suite: []string{"txn"},
	},
	{
		Name: "txn-get-ignores-locks",
		Bug:  "A linearizable get does not wait for an intent, so one key is read new and then another old (TX5).",
		Edits: []Edit{{
			File: "raftstore/group/reads/locked.go",
			Old:  "return rd.applied.Locks().Writers(r.Keys...)",
			New:  "return nil",
		}},
		Suite: []string{"txn-store"},
	},
	{
		Name: "txn-scan-ignores-locks",
		Bug:  "A linearizable scan misses a transaction that had committed before it began (TX5).",
		Edits: []Edit{{
			File: "raftstore/group/reads/locked.go",
			Old:  "return rd.applied.Locks().WritersIn(r.Range.From, r.Range.To)",
			New:  "return nil",
		}},
		Suite: []string{"txn-store"},
	},
	{
		Name: "txn-unlocked-before-published",
		Bug:  "Reads are woken before the resolved state is published, and get the old value (TX5).",
		Edits: []Edit{{
			File: "raftstore/txn/locks/table.go",
			Old:  "\tpublish()\n\tt.change(",
			New:  "\tdefer publish()\n\tt.change(",
		}},
		Suite: []string{"locks"},
	},
	{
		Name: "txn-prepare-ignores-leases",
		Bug:  "A prepare passes the gate without revoking leases, so caches serve the old value after the commit (CL4).",
		Edits: []Edit{{
			File: "raftstore/lease/gate.go",
			Old:  "\t\tif op.Txn == nil {\n",
			New:  "\t\tif op.Txn == nil || op.Step != nil {\n",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "txn-cut-ignores-records",
		Bug:  "A backup's cut is taken between a commit and its resolves, and has the debit alone (TX6).",
		Edits: []Edit{{
			File: "raftstore/group/writes/hold.go",
			Old:  "if w.applied.Locks().Resolving() {",
			New:  "if false {",
		}},
		Suite: []string{"txn-store"},
	},
}
