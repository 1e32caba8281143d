package mutants

// leaderLeases are bugs in leader leases.
var leaderLeases = []Mutant{
	{
		Name: "leader-lease-from-the-answer",
		Bug:  "A lease counts from the end of its round (LL1).",
		Edits: []Edit{{
			File: "raftstore/group/reads/readindex.go",
			Old:  "Extend(r.began)",
			New:  "Extend(rd.shared.Clock.Boot())",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-ignores-suspend",
		Bug:  "A lease does not expire while the machine sleeps (LL1).",
		Edits: []Edit{{
			File: "raftstore/group/reads/leased.go",
			Old:  "Clock.Boot()",
			New:  "Clock.Mono()",
		}, {
			File: "raftstore/group/reads/readindex.go",
			Old:  "began: rd.shared.Clock.Boot()",
			New:  "began: rd.shared.Clock.Mono()",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-ignores-drift",
		Bug:  "A new leader does not allow for its predecessor's slower clock (LL3).",
		Edits: []Edit{{
			File: "raftstore/group/role/leaderlease/lease.go",
			Old:  "Duration * 6 / 5",
			New:  "Duration",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-by-any-switch",
		Bug:  "An outdated switch enables the lease (LL2).",
		Edits: []Edit{{
			File: "raftstore/group/role/leaderlease/lease.go",
			Old:  "id == l.pending",
			New:  "id <= l.pending",
		}},
		Suite: []string{"leader-lease"},
	},
	{
		Name: "leader-lease-not-awaited",
		Bug:  "A new leader writes during its predecessor's lease (LL3).",
		Edits: []Edit{{
			File: "raftstore/group/role/leaderlease.go",
			Old:  "if left <= 0 {",
			New:  "if left <= leaderlease.Hold {",
		}},
		Suite: []string{"leader-lease-sim"},
	},
	{
		Name: "leader-lease-awaited-by-setting",
		Bug:  "A new leader goes by its node's setting instead of the switch (LL3).",
		Edits: []Edit{{
			File: "raftstore/group/role/leaderlease.go",
			Old:  "if !r.LeaseRecorded() {",
			New:  "if !r.MayLease() {",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-kept-when-off",
		Bug:  "A leader keeps its lease while it turns the switch off (LL4).",
		Edits: []Edit{{
			File: "raftstore/group/role/leaderlease/lease.go",
			Old:  "l.giveUp() // LL4",
			New:  "// LL4",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-kept-in-a-split",
		Bug:  "A leader keeps its lease while its keys move to another shard (LL4).",
		Edits: []Edit{{
			File: "raftstore/group/leases.go",
			Old:  "t.LeaderLease.Suspend()",
			New:  "func() {}",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-ignores-writes",
		Bug:  "A deposed leader misses its own write, which its successor has committed (LL5).",
		Edits: []Edit{{
			File: "raftstore/group/reads/leased.go",
			Old:  " && !t.LeaderLease.Writes.InFlight(r.Keys)",
			New:  "",
		}},
		Suite: []string{"leader-lease-sim"},
	},
	{
		Name: "leader-lease-grants-cache-leases",
		Bug:  "A cache lease is granted without a round (LL6).",
		Edits: []Edit{{
			File: "node/kvserver/batch.go",
			Old:  "AllowLease = len(b.claims) == 0",
			New:  "AllowLease = true",
		}},
		Suite: []string{"leader-lease-node"},
	},
}
