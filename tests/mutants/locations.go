package mutants

// locations: what keeps the backups in a location restorable (ADR 0016).
var locations = []Mutant{
	{
		Name:  "listing-not-sorted",
		Bug:   "The order of a listing is taken for the order in time.",
		Edits: []Edit{{File: "cluster/backup/inventory.go", Old: "return strings.Compare(a.Name, b.Name)", New: "return 0"}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "foreign-files-listed",
		Bug:   "Files of other programs are taken for backups, or pruned.",
		Edits: []Edit{{File: "cluster/backup/inventory.go", Old: "return !ownNames[prefix]", New: "return false && !ownNames[prefix]"}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "archived-pack-usable",
		Bug:   "A backup in cold storage is listed as restorable.",
		Edits: []Edit{{File: "cluster/backup/inventory.go", Old: "case o.Archived:", New: "case false:"}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "archived-pack-reused",
		Bug:   "A new backup refers to packs in cold storage.",
		Edits: []Edit{{File: "cluster/backup/shelf.go", Old: "!o.Archived && ", New: ""}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "segment-packs-unchecked",
		Bug:   "Times are listed as restorable although a pack of changes is missing.",
		Edits: []Edit{{File: "cluster/backup/history.go", Old: "return h.packs.check(s.Packs...) == nil", New: "return true"}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "segment-gap-ignored",
		Bug:   "Changes are applied across a gap.",
		Edits: []Edit{{File: "cluster/backup/history.go", Old: "!positionOf(s.From).within(q.at) || ", New: ""}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "damaged-backup-displaces",
		Bug:   "Prune keeps a damaged backup instead of the last restorable one.",
		Edits: []Edit{{File: "cluster/backup/retention.go", Old: ", k.selects(restorable, now)", New: ""}},
		Suite: []string{"backup-model"},
	},
	{
		Name: "damaged-backup-ends-changes",
		Bug:  "Prune removes the changes that lead past a damaged backup.",
		Edits: []Edit{
			{File: "cluster/backup/prune.go", Old: "if restorable[m] {", New: "if true {"},
		},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "window-loses-its-base",
		Bug:   "Prune removes the backup that the start of the retention window depends on.",
		Edits: []Edit{{File: "cluster/backup/retention.go", Old: "backups[i-1].age(now)", New: "m.age(now)"}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "follow-not-audited",
		Bug:   "Follow keeps recording changes that cannot be restored.",
		Edits: []Edit{{File: "cluster/backup/auditor.go", Old: "ok || err != nil", New: "ok || true"}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "chains-share-different-positions",
		Bug:   "A backup is listed with the restorable times of another one (BS8).",
		Edits: []Edit{{File: "cluster/backup/walker.go", Old: " && slices.Equal(known.from, at)", New: ""}},
		Suite: []string{"old-locations"},
	},
	{
		Name:  "chains-not-shared",
		Bug:   "Listing costs backups times segments.",
		Edits: []Edit{{File: "cluster/backup/walker.go", Old: "if shared && l.walked != nil {", New: "if shared && false {"}},
		Suite: []string{"old-costs"},
	},
	{
		Name:  "excerpt-trusts-wrong-clocks",
		Bug:   "A restore skips the segments that would correct its time (BS9).",
		Edits: []Edit{{File: "cluster/backup/excerpt.go", Old: "x.timesAreFinal(part.segments, w.later, at) && ", New: ""}},
		Suite: []string{"old-locations"},
	},
	{
		Name:  "excerpt-misses-a-slow-writer",
		Bug:   "A restore of the latest time lacks the changes of a second recording with a slow clock (BS9).",
		Edits: []Edit{{File: "cluster/backup/excerpt.go", Old: " || x.followsSlowWriter(part.segments, w.earlier)", New: ""}},
		Suite: []string{"old-locations"},
	},
	{
		Name:  "promotion-trusts-newest-list",
		Bug:   "A promotion misses the segments that the list of the newest ones lacks (SB5).",
		Edits: []Edit{{File: "cluster/backup/tailfiles.go", Old: "!thorough && ", New: ""}},
		Suite: []string{"old-locations"},
	},
	{
		Name:  "standby-trusts-stale-list",
		Bug:   "A standby stops when the list of the newest segments is no longer updated.",
		Edits: []Edit{{File: "cluster/backup/tailfiles.go", Old: " && now.Sub(f.confirmedAt).Abs() < 2*c.Site.Every", New: ""}},
		Suite: []string{"old-locations"},
	},
	{
		Name:  "follow-keeps-old-key",
		Bug:   "Follow ignores the key of a new backup.",
		Edits: []Edit{{File: "cluster/backup/keyring.go", Old: "\t\tk.key = key\n", New: ""}},
		Suite: []string{"backup-model"},
	},
	{
		Name:  "encryption-not-inherited",
		Bug:   "A backup without a key flag is unencrypted after encrypted ones.",
		Edits: []Edit{{File: "cluster/backup/keyring.go", Old: "\t\to.ToKey = p.newest.ToKey\n", New: ""}},
		Suite: []string{"backup-model"},
	},
}
