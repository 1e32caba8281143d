package mutants

// exactlyOnce: a write is applied once, and what is said of it is true.
var exactlyOnce = []Mutant{
	{
		Name: "repeated-write-applies-twice",
		Bug:  "The shard does not know a write that it has applied, and applies its repetition too (etcd#18424, yugabyte-db#14005).",
		Edits: []Edit{{
			File: "raftstore/state/requests.go",
			Old:  "if a, ok := c.answers.find(r.Number); ok {",
			New:  "if a, ok := c.answers.find(r.Number); ok && r.Number%4 != 0 {",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "requests-forgotten-at-restart",
		Bug:  "A replica that starts has forgotten which writes were applied, and applies a repeated one again (yugabyte-db#32697).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "requests, err := loadTable(r, from, &position, l)",
			New:  "requests, err := newTable(l), error(nil)",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "answer-of-another-entry",
		Bug:  "A write is answered by an entry of another replica or of an earlier process that had the same number (rule L6).",
		Edits: []Edit{{
			File: "raftstore/group/writes/proposals.go",
			Old:  "if p == nil || p.id != id {",
			New:  "if p == nil || p.id.Counter != id.Counter {",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "stopped-means-not-applied",
		Bug:  "Writes that are under way when a group stops are said not to be applied, although their entries may be committed (Aerospike 3.99).",
		Edits: []Edit{{
			File: "raftstore/group/writes/proposals.go",
			Old:  "kverr.OutcomeUnknown, \"the replica stopped",
			New:  "kverr.NotLeader, \"the replica stopped",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "failed-although-applied",
		Bug:  "The client says that a write failed whose connection broke after it was sent (Aerospike's \"failed\" for writes that happened).",
		Edits: []Edit{{
			File: "client/retry.go",
			Old:  "mayBeApplied: try.event == eventUnanswered}",
			New:  "mayBeApplied: false}",
		}},
		Suite: []string{"kvtest", "client"},
	},
	{
		Name: "repeated-without-an-id",
		Bug:  "The client repeats a write that carries no id although an earlier attempt may have been applied (etcd#14890, jetcd 0.8.2).",
		Edits: []Edit{{
			File: "client/retry.go",
			Old:  "if c.inDoubt && c.identity == identityNone {",
			New:  "if c.inDoubt && c.identity == identityNone && r.next == stepGiveUp {",
		}},
		Suite: []string{"kvtest", "client"},
	},
	{
		Name: "new-number-in-doubt",
		Bug:  "The client gives a write a new id although an attempt under the old one may have been applied (TiDB 2.1.7's retries; our own, see the track record).",
		Edits: []Edit{{
			File: "client/retry.go",
			Old:  "if c.inDoubt || c.renewed || c.identity == identityGiven {",
			New:  "if c.renewed || c.identity == identityGiven {",
		}},
		Suite: []string{"client", "kvtest"},
	},
	{
		Name: "map-order-in-the-state",
		Bug:  "What is stored depends on the order in which a map is walked, so that replicas differ (etcd#18667, #14571; cockroachdb's NonDeterministicError).",
		Edits: []Edit{{
			File: "raftstore/state/pages.go",
			Old:  "\tp.mentions = slices.Clone(t.touched)\n",
			New:  "\tseen := make(map[*client]bool)\n\tfor _, c := range t.touched {\n\t\tseen[c] = true\n\t}\n\tfor c := range seen {\n\t\tp.mentions = append(p.mentions, c)\n\t}\n",
		}},
		Suite: []string{"sim"},
	},
}
