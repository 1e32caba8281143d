package mutants

// fencing: how an old primary is stopped (ADRs 0111 and 0112).
var fencing = []Mutant{
	{
		Name:  "fencing-trusts-an-empty-mount",
		Bug:   "A node without its mount tells the others that there is no successor (SB10).",
		Edits: []Edit{{File: "node/standby/lookout/look.go", Old: "err = a.RequireMounted(ctx, s, l.o.Entry().GetMarker())", New: ""}},
		Suite: []string{"standby"},
	},
	{
		Name:  "fencing-asks-no-peer",
		Bug:   "A node that gets no calls never learns what its peers see (SB10).",
		Edits: []Edit{{File: "node/standby/lookout/look.go", Old: "l.askAll(ctx, w.location)", New: ""}},
		Suite: []string{"lookout"},
	},
	{
		Name:  "fencing-looks-on-every-node",
		Bug:   "The requests to the location grow with the cluster.",
		Edits: []Edit{{File: "node/standby/lookout/peers.go", Old: "l.postpone(req.Location, peer)", New: ""}},
		Suite: []string{"lookout"},
	},
	{
		Name:  "fencing-dates-a-look-by-its-end",
		Bug:   "A slow response of the location extends the lease (SB11).",
		Edits: []Edit{{File: "node/standby/lookout/look.go", Old: "l.confirm(location, began)", New: "l.confirm(location, max(began, l.o.Clock.Boot()))"}},
		Suite: []string{"lookout"},
	},
	{
		Name:  "fencing-dates-a-report-late",
		Bug:   "A slow response of a peer extends the lease (SB11).",
		Edits: []Edit{{File: "node/standby/lookout/peers.go", Old: "began := asked -", New: "began := max(asked, l.o.Clock.Boot()) -"}},
		Suite: []string{"lookout"},
	},
	{
		Name:  "fencing-assumes-equal-clocks",
		Bug:   "A node with a slow clock outlasts the promotion (SB11).",
		Edits: []Edit{{File: "cluster/backup/sitelease.go", Old: " + l.Length/10", New: ""}},
		Suite: []string{"lookout"},
	},
	{
		Name:  "fencing-promises-too-early",
		Bug:   "A standby relies on a lease that the nodes do not obey yet (SB11).",
		Edits: []Edit{{File: "cluster/backup/sitelease.go", Old: "longer.Length = s.Lease.Length", New: ""}},
		Suite: []string{"standby-segments"},
	},
	{
		Name:  "fencing-skips-a-silent-node",
		Bug:   "A lease is promised although one node has not saved it (SB11).",
		Edits: []Edit{{File: "node/backupjob/primarylease.go", Old: "if lease.Length != 0 &&", New: "if false &&"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "fencing-does-not-wait",
		Bug:   "A promotion serves within the lease of the old primary (SB11).",
		Edits: []Edit{{File: "node/standby/fencing.go", Old: "if wait == 0 {", New: "if wait >= 0 {"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "fencing-trusts-a-copy",
		Bug:   "A lossless promotion succeeds on a one-way copy of the location (SB12).",
		Edits: []Edit{{File: "node/standby/source.go", Old: "p.Cursor.Site.Acknowledges && !p.Shared", New: "false"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "fencing-trusts-an-unread-notice",
		Bug:   "A successor gives no warning while the old primary accepts writes.",
		Edits: []Edit{{File: "cluster/health/standby.go", Old: "return promotion.Fencing != adminv1.Fencing_FENCING_CONFIRMED", New: "return !promotion.Announced"}},
		Suite: []string{"standby"},
	},
}
