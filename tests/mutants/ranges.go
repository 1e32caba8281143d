package mutants

// ranges has the bugs in range checks and consistent reads of many keys.
var ranges = []Mutant{
	{
		Name:  "check-finds-no-change",
		Bug:   "Listings mix moments, and transactions commit despite phantoms (RG2, RG3).",
		Edits: []Edit{{File: "node/data/rangecheck/history.go", Old: "if len(searches) == 0 {", New: "if true {"}},
		Suite: []string{"range-sim"},
	},
	{
		Name:  "check-on-a-lagging-replica",
		Bug:   "A replica answers a check without becoming current (RG1).",
		Edits: []Edit{{File: "node/data/rangecheck/replica.go", Old: "if req.viewed != nil {", New: "if len(req.Conditions) > 0 {"}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-ignores-locks",
		Bug:   "A transaction that is about to write in the range is overlooked (RG1).",
		Edits: []Edit{{File: "node/data/rangecheck/replica.go", Old: "if seen[lock] || lock.Attempt == l.Attempt {", New: "if true {"}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-reads-locks-last",
		Bug:   "A commit between the history and the locks is missed (RG1).",
		Edits: []Edit{{File: "node/data/rangecheck/replica.go", Old: "res, err := l.evaluate(ctx, r, writers)", New: "res, err := l.evaluate(ctx, r, writers)\nwriters, condition = l.writersIn(r)"}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-ignores-a-split",
		Bug:   "A replica answers for slots whose locks it has given away (RG1).",
		Edits: []Edit{{File: "node/data/rangecheck/replica.go", Old: "r.Record().ArcEpoch != r.Epoch || ", New: ""}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-passes-a-lost-buffer",
		Bug:   "Changes that are no longer known count as none (RG1).",
		Edits: []Edit{{File: "node/data/rangecheck/history.go", Old: "verdict, err = Compacted, nil", New: "verdict, err = Unchanged, nil"}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-passes-a-gap",
		Bug:   "History files from before a gap are trusted (RG1).",
		Edits: []Edit{{File: "node/data/rangecheck/history.go", Old: " || q.After < files.Floor(q.Slots, q.UpTo)", New: ""}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-passes-a-damaged-file",
		Bug:   "A file that cannot be read counts as empty (RG1).",
		Edits: []Edit{{File: "node/data/rangecheck/history.go", Old: "p.fileBytes += page.Read", New: "p.fileBytes, err = p.fileBytes+page.Read, nil"}},
		Suite: []string{"range-checks"},
	},
	{
		Name:  "check-ignores-expirations",
		Bug:   "A transaction commits on a key that a reader has seen expired (EV1).",
		Edits: []Edit{{File: "node/data/rangecheck/replica.go", Old: "expiration.Version <= r.ScanTime", New: "false"}},
		Suite: []string{"expiring-ranges"},
	},
	{
		Name:  "later-scan-hides-a-seen-key",
		Bug:   "A scan misses a key that an earlier read of its run has seen (RG9).",
		Edits: []Edit{{File: "client/scan_node.go", Old: "req.FirstExpirations = s.showsFrom", New: "_ = s.showsFrom"}},
		Suite: []string{"expiring-ranges"},
	},
	{
		Name:  "script-omits-expirations",
		Bug:   "A script commits on a key that a reader has seen expired (EV1).",
		Edits: []Edit{{File: "node/ports/resp/survey.go", Old: "r.FirstExpirations = ", New: "_ = "}},
		Suite: []string{"expiring-surveys"},
	},
	{
		Name:  "script-hold-lets-keys-expire",
		Bug:   "A script never finishes where keys expire all the time (RG5).",
		Edits: []Edit{{File: "node/ports/resp/engine/surveys.go", Old: "req.DelaysExpiration = ", New: "_ = "}},
		Suite: []string{"expiring-surveys"},
	},
	{
		Name:  "scan-time-passes-a-hold",
		Bug:   "An update never finishes where keys expire all the time (RG5).",
		Edits: []Edit{{File: "raftstore/group/applied/time.go", Old: "cmp.Or(leaderTime, a.Current().ShardTime)", New: "max(cmp.Or(leaderTime), a.Current().ShardTime)"}},
		Suite: []string{"expiring-ranges"},
	},
	{
		Name:  "scan-time-goes-back",
		Bug:   "A new leader with a hold checks by an earlier time than its predecessor's scans had (EV1).",
		Edits: []Edit{{File: "raftstore/group/writes/scantime.go", Old: "return max(now, latest)", New: "return now"}},
		Suite: []string{"scan-times"},
	},
	{
		Name:  "ranges-in-one-shard-unchecked",
		Bug:   "A transaction in one shard is applied before its check (RG3).",
		Edits: []Edit{{File: "raftstore/txn/attempt.go", Old: "kind = state.StepBeginLocked", New: ""}},
		Suite: []string{"range-commits"},
	},
	{
		Name:  "ranges-checked-before-locks",
		Bug:   "A range can change between its check and the last lock (RG3).",
		Edits: []Edit{{File: "raftstore/txn/attempt.go", Old: "a.left = pendingRecord", New: "a.left = pendingRecord\nif err := a.checkRanges(ctx, began); err != nil {\nreturn Outcome{}, err\n}\na.check = nil"}},
		Suite: []string{"range-commits"},
	},
	{
		Name:  "update-forgets-its-ranges",
		Bug:   "An Update commits despite a phantom (RG3).",
		Edits: []Edit{{File: "client/update_commit.go", Old: "t.If(tx.rangeConditions()...)", New: ""}},
		Suite: []string{"range-client"},
	},
	{
		Name:  "excise-empties-snapshots",
		Bug:   "A snapshot silently lacks the keys of a replica that has moved away (RG10).",
		Edits: []Edit{{File: "raftstore/views/scans/kept.go", Old: "return readsSpan(slots, from, to)", New: "return false"}},
		Suite: []string{"lasting-snapshots"},
	},
	{
		Name:  "purge-spares-later-views",
		Bug:   "A view of an earlier snapshot shows values after their purge (RG6).",
		Edits: []Edit{{File: "raftstore/views/scans/kept.go", Old: "applied.Unlimited, &k.pin", New: "applied.Unlimited, nil"}},
		Suite: []string{"range-snapshots"},
	},
	{
		Name:  "kept-loss-is-unnoticed",
		Bug:   "A page from the current data passes for one of the snapshot (RG6).",
		Edits: []Edit{{File: "client/scan_kept.go", Old: "known = id != 0 && id == src.snapshot", New: "known = src.snapshot != 0"}},
		Suite: []string{"range-snapshots"},
	},
	{
		Name:  "snapshot-opens-unchecked",
		Bug:   "The parts of a Snapshot show different moments (RG8).",
		Edits: []Edit{{File: "client/snapshot_open.go", Old: "if result.Verdict != verdictUnchanged {", New: "if false {"}},
		Suite: []string{"several-views"},
	},
	{
		Name:  "written-key-joins-the-moment",
		Bug:   "A transaction sees a key that was written after its moment (RG9).",
		Edits: []Edit{{File: "client/versions.go", Old: "return since <= version && ", New: "return since+version > 0 && "}},
		Suite: []string{"reconciled-reads"},
	},
	{
		Name:  "moment-moves-past-changed-keys",
		Bug:   "The moment of a transaction moves although a key that it has read has changed (RG9).",
		Edits: []Edit{{File: "client/update_reconcile.go", Old: "tx.itemsToValidate(ctx, newest), tx.scannedRanges()", New: "nil, tx.scannedRanges()"}},
		Suite: []string{"reconciled-reads"},
	},
}
