package mutants

// retries has the bugs in applying a retried request exactly once.
var retries = []Mutant{
	{
		Name:  "pop-id-expires-early",
		Bug:   "A shard forgets the reply to a pop that is still being retried (X5).",
		Edits: []Edit{{File: "node/data/executor/do.go", Old: "lifetime += popTimeout", New: ""}},
		Suite: []string{"blocking"},
	},
	{
		Name:  "outdated-retry-is-refused",
		Bug:   "An Update whose answer was lost is refused because of its own writes (TX13).",
		Edits: []Edit{{File: "client/retry.go", Old: "c.forbidRefusal()", New: ""}},
		Suite: []string{"outdated"},
	},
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
	{
		Name:  "unary-retry-forgets-doubt",
		Bug:   "The refusal of a retry hides that the first attempt may have been applied (HN2).",
		Edits: []Edit{{File: "node/data/kvserver/forward.go", Old: "l.progress[0].Note(a)", New: "l.progress[0].Last = a"}},
		Suite: []string{"relays"},
	},
	{
		Name: "retry-after-upgrade-applies-twice",
		Bug:  "A write that was recorded without its user is applied again when it is retried after the upgrade.",
		Edits: []Edit{{
			File: "raftstore/state/owner.go",
			Old:  "o == other || o == NoOwner || other == NoOwner",
			New:  "o == other || other == NoOwner",
		}},
		Suite: []string{"state"},
	},
	{
		Name:  "peer-call-is-not-in-doubt",
		Bug:   "A change whose response is lost is reported as if it had not been sent.",
		Edits: []Edit{{File: "node/peers/call.go", Old: "(err, c.sent)", New: "(err, wire.Unsent)"}},
		Suite: []string{"peers"},
	},
	{
		Name:  "queue-pop-is-repeated",
		Bug:   "A retried pop takes another element, and the first one is lost.",
		Edits: []Edit{skipRequestTable("Pops")},
		Suite: []string{"queue-sim"},
	},
	{
		Name:  "reused-id-succeeds",
		Bug:   "A write that reuses a request ID is skipped, and gets the result of another write.",
		Edits: []Edit{{File: "raftstore/state/requests.go", Old: "case first.conflicts(r.Fingerprint):", New: "case first.conflicts(first):"}},
		Suite: []string{"state"},
	},
	{
		Name:  "reused-idempotency-key-applies",
		Bug:   "A request with a known idempotency key and another body is applied too.",
		Edits: []Edit{{File: "raftstore/state/requests.go", Old: "case t.used.has(r):", New: "case false:"}},
		Suite: []string{"state"},
	},
	{
		Name:  "retry-refused-after-upgrade",
		Bug:   "A retry is refused because its first attempt was recorded without a fingerprint.",
		Edits: []Edit{{File: "raftstore/state/fingerprint.go", Old: "f != other && f != NoFingerprint &&", New: "f != other &&"}},
		Suite: []string{"state"},
	},
	{
		Name:  "idempotent-retry-refused",
		Bug:   "A retry is refused because cluster version 5 gave its first attempt another fingerprint.",
		Edits: []Edit{{File: "raftstore/state/requests.go", Old: "if !r.Client.ForIdempotency() {", New: "if true {"}},
		Suite: []string{"request-ids"},
	},
}

// skipRequestTable applies every attempt of the commands that have a flag of package collection.
func skipRequestTable(flag string) Edit {
	const numbered = "numbered := op.Request.Number != 0"
	return Edit{
		File: "raftstore/state/machine.go", Old: numbered,
		New: numbered + " && (op.Kind != OpCollection || collection.FlagsOf(op.Value)&collection." + flag + " == 0)",
	}
}
