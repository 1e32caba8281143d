package mutants

// keyspace: cursors, and the scans and watches that a node routes for gRPC clients (RR1, RR3, KS1, KS2).
var keyspace = []Mutant{
	{
		Name:  "cursor-checksum-is-ignored",
		Bug:   "An altered cursor continues a scan at some other key (RR1).",
		Edits: []Edit{{File: "node/rangeread/cursor.go", Old: "if !ok || text != marked(body) {", New: "if !ok {"}},
		Suite: []string{"http-cursor"},
	},
	{
		Name:  "cursor-null-is-a-key",
		Bug:   "A word that happens to be base64 gives an empty page with status 200 (RR1).",
		Edits: []Edit{{File: "node/rangeread/cursor.go", Old: "c.unmarked = true", New: ""}},
		Suite: []string{"http-cursor"},
	},
	{
		Name:  "keyspace-watch-resumes-now",
		Bug:   "A resumed watch misses the changes that were made while its node was down (RR3).",
		Edits: []Edit{{File: "node/rangeread/watch.go", Old: "memory: memory, position: w.From}", New: "memory: memory}"}},
		Suite: []string{"keyspace-faults"},
	},
	{
		Name:  "keyspace-page-is-too-large",
		Bug:   "A small and a large value share a page that a generated client cannot receive (KS1).",
		Edits: []Edit{{File: "node/keyspaceapi/scan.go", Old: ", MaxBytes: maxContentBytes}", New: "}"}},
		Suite: []string{"keyspace"},
	},
	{
		Name:  "keyspace-fragment-skips-the-rest",
		Bug:   "A client that resumes after a fragment misses the rest of the transaction (KS2).",
		Edits: []Edit{{File: "node/keyspaceapi/messages.go", Old: "position = before", New: ""}},
		Suite: []string{"keyspace"},
	},
	{
		Name:  "watch-frame-is-too-large",
		Bug:   "A frame is closed only after the change that makes it too large for a generated client.",
		Edits: []Edit{{File: "node/kvserver/watch.go", Old: " && frameBytes+eventBytes <= maxContentBytes", New: ""}},
		Suite: []string{"keyspace"},
	},
	{
		Name:  "scan-page-is-too-large",
		Bug:   "A shard's page ends only after the value that makes it too large for a generated client.",
		Edits: []Edit{{File: "node/kvserver/scanpages.go", Old: "p.deferLastItem(&page)", New: ""}},
		Suite: []string{"keyspace"},
	},
	{
		Name:  "reflection-needs-no-user",
		Bug:   "Anybody who can connect may use reflection.",
		Edits: []Edit{{File: "node/access/rights.go", Old: `"grpc.reflection.v1.ServerReflection":      Keys,`, New: `"grpc.reflection.v1.ServerReflection": Anybody,`}},
		Suite: []string{"keyspace"},
	},
}
