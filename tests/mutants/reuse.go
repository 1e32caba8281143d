package mutants

// reuse has the bugs in telling a retry from a reused identifier.
var reuse = []Mutant{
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
		Name:  "idempotency-key-per-shard",
		Bug:   "An idempotency key is refused for a write to another key of the same shard.",
		Edits: []Edit{{File: "node/kvserver/fingerprint.go", Old: ".ForKeysOf(write)", New: ""}},
		Suite: []string{"request-ids"},
	},
	{
		Name:  "idempotent-retry-refused",
		Bug:   "A retry is refused because cluster version 5 gave its first attempt another fingerprint.",
		Edits: []Edit{{File: "raftstore/state/requests.go", Old: "if !r.Client.ForIdempotency() {", New: "if true {"}},
		Suite: []string{"request-ids"},
	},
	{
		Name:  "fingerprints-before-finish",
		Bug:   "A leader proposes fingerprints while older replicas, which cannot decode them, may still run.",
		Edits: []Edit{{File: "node/kvserver/fingerprint.go", Old: "feature.ReusedIDs", New: "feature.Placement"}},
		Suite: []string{"kvserver"},
	},
}
