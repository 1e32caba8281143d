package mutants

// schedules are bugs in the backups that the cluster runs itself (ADR 0040).
var schedules = []Mutant{
	{
		Name:  "backup-lease-taken-early",
		Bug:   "A node takes over the backup schedule while its runner still has the lease (BS1).",
		Edits: []Edit{{File: "node/backupjob/lease.go", Old: "c.seen < takeoverAfter", New: "c.seen < 0"}},
		Suite: []string{"schedule-sim"},
	},
	{
		Name:  "backup-lease-not-checked",
		Bug:   "A runner that was suspended keeps writing (BS1).",
		Edits: []Edit{{File: "node/backupjob/runner.go", Old: "errors.Join(ctx.Err(), r.checkLease())", New: "ctx.Err()"}},
		Suite: []string{"schedule"},
	},
	{
		Name:  "pack-names-return",
		Bug:   "A late delete removes a pack that a new backup has written again (BS2).",
		Edits: []Edit{{File: "cluster/backup/pack.go", Old: "nil), p.salt)", New: "nil), \"\")"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "expiry-trusts-listings",
		Bug:   "A corrupt backup replaces the last intact one (BS3).",
		Edits: []Edit{{File: "cluster/backup/expire.go", Old: "err = e.checkReplacement(ctx, m); err != nil", New: "err != nil"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "pruning-ignores-new-backups",
		Bug:   "A pack is removed although a backup that has just finished reuses it (BS2).",
		Edits: []Edit{{File: "cluster/backup/sweep.go", Old: "except(ids, s.known)", New: "except(ids, ids)"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "pruning-ignores-receipts",
		Bug:   "A pack is removed although a running backup may reuse it through its receipt (BS2).",
		Edits: []Edit{{File: "cluster/backup/sweep.go", Old: "packsWithReceipts(orphans)", New: "packsWithReceipts(nil)"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "expiry-trusts-its-clock",
		Bug:   "A node whose clock is ahead removes recent backups (BS3).",
		Edits: []Edit{{File: "cluster/backup/expire.go", Old: "\t\tnow = stored\n", New: ""}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "expiry-of-other-clusters",
		Bug:   "A schedule removes the backups of another cluster (BS4).",
		Edits: []Edit{{File: "cluster/backup/expire.go", Old: "m.ClusterID != e.cluster || ", New: ""}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "expiry-of-manual-backups",
		Bug:   "A schedule removes the backups that kvctl has made (BS4).",
		Edits: []Edit{{File: "cluster/backup/expire.go", Old: " || !m.Scheduled", New: ""}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "backup-marker-ignored",
		Bug:   "Each node backs up to its own disk (BS5).",
		Edits: []Edit{{File: "node/backupjob/check.go", Old: "\treturn to, err\n", New: "\treturn to, nil\n"}},
		Suite: []string{"schedule"},
	},
	{
		Name:  "rebuild-loses-schedule",
		Bug:   "Backups stop when the system shard is rebuilt (BS6).",
		Edits: []Edit{{File: "node/recovery/system.go", Old: "; job != nil {", New: "; false {"}},
		Suite: []string{"schedule-rebuild"},
	},
}
