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
		Edits: []Edit{{File: "node/backupjob/check.go", Old: "checkMarker(ctx, to, entry.GetMarker())", New: "nil"}},
		Suite: []string{"schedule"},
	},
	{
		Name:  "backup-marker-checked-once",
		Bug:   "A runner keeps writing after its location has gone away (BS5).",
		Edits: []Edit{{File: "node/backupjob/runner.go", Old: "checkMarker(ctx, fenced, r.entry.GetMarker())", New: "nil"}},
		Suite: []string{"schedule"},
	},
	{
		Name:  "backup-precedes-recording",
		Bug:   "A crash after the first backup loses the changes since (BS7).",
		Edits: []Edit{{File: "node/backupjob/backups.go", Old: "r.Latest().IsZero()", New: "false"}},
		Suite: []string{"schedule"},
	},
	{
		Name:  "expiry-removes-last-segment",
		Bug:   "A recording that is behind loses its position (BS7).",
		Edits: []Edit{{File: "cluster/backup/expire.go", Old: "if continuous {", New: "if false {"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "recording-ignores-slow-shard",
		Bug:   "Times count as restorable before every shard has reached them (BS8).",
		Edits: []Edit{{File: "cluster/backup/mark.go", Old: "version < m.at.at(s.from)", New: "false"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "prune-drops-late-changes",
		Bug:   "Pruning removes the changes of a shard that caught up late (BS8).",
		Edits: []Edit{{File: "cluster/backup/prune.go", Old: "s.ID <= lastNeeded[m] || ", New: ""}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "rebuild-loses-schedule",
		Bug:   "Backups stop when the system shard is rebuilt (BS6).",
		Edits: []Edit{{File: "node/recovery/system.go", Old: "; job != nil {", New: "; false {"}},
		Suite: []string{"schedule-rebuild"},
	},
	{
		Name:  "cut-by-one-clock",
		Bug:   "A backup is dated by the clock of the node that was asked (BS9).",
		Edits: []Edit{{File: "node/cuts.go", Old: "uint64(n.backups.Clock().Now().UnixMicro())", New: "n.deps.Clock.WallMicros()"}},
		Suite: []string{"schedule"},
	},
	{
		Name:  "recording-by-one-clock",
		Bug:   "The runner's clock decides up to when changes count as recorded (BS9).",
		Edits: []Edit{{File: "node/backupjob/job.go", Old: "j.clock.Now()", New: "time.UnixMicro(int64(j.o.Clock.WallMicros()))"}},
		Suite: []string{"schedule"},
	},
	{
		Name:  "wrong-times-believed",
		Bug:   "A location with wrong times restores the wrong data (BS9).",
		Edits: []Edit{{File: "cluster/backup/catalog.go", Old: "redate(c.manifests, c.segments)", New: ""}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "restore-stops-at-a-claim",
		Bug:   "A restore ends at a segment whose time was slightly ahead (BS9).",
		Edits: []Edit{{File: "cluster/backup/past.go", Old: "h.stepsTo(m, q, at)", New: "q.steps"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "prune-by-one-clock",
		Bug:   "A kvctl whose clock is ahead prunes recent backups (BS9).",
		Edits: []Edit{{File: "cluster/backup/prune.go", Old: "minTime(now, h.newestTime())", New: "now"}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "sweep-by-one-clock",
		Bug:   "A kvctl whose clock is ahead removes the packs of a running backup (BS9).",
		Edits: []Edit{{File: "cluster/backup/prune.go", Old: "sweep.now = minTime(", New: "_ = minTime("}},
		Suite: []string{"expiry"},
	},
	{
		Name:  "follow-trusts-its-position",
		Bug:   "A recording continues after writes that the cluster has lost (BS10).",
		Edits: []Edit{{File: "cluster/backup/follow.go", Old: "f.last.add(&ch)", New: ""}},
		Suite: []string{"follow"},
	},
	{
		Name:  "one-timeline",
		Bug:   "Lost changes are applied to a backup from after the loss (BS10).",
		Edits: []Edit{{File: "cluster/backup/follow.go", Old: "f.timeline++", New: ""}},
		Suite: []string{"follow"},
	},
}
