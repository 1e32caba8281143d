package mutants

// indexes: the ordered key index.
var indexes = []Mutant{
	{
		Name:  "index-drops-an-entry",
		Bug:   "A key that a batch reads, deletes and writes again gets no index entry, so scans leave it out.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/batch.go", Old: "Key(b.entry[:0], userKey), b.exists[:0]", New: "Key(b.entry[:0], userKey), b.exists"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-skips-conditional-creates",
		Bug:   "A key that was looked up and not found is taken to have an index entry.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/batch.go", Old: "if found {", New: "if err == nil {"}},
		Suite: []string{"sim", "keyindex"},
	},
	{
		Name:  "index-knows-a-deleted-key",
		Bug:   "A key that is deleted while the index is discarded stays known, so its next put writes no entry.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/batch.go", Old: "if ok { //", New: "if ok && b.indexes { //"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-knows-a-replaced-key",
		Bug:   "A key that a snapshot has removed stays known, so its next put writes no entry.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/index.go", Old: "ix.known.forgetAll()\n\t\treturn change()", New: "return change()"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-knows-a-removed-key",
		Bug:   "The keys of a replica that was removed on a full disk stay known.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/index.go", Old: "ix.known.forgetAll()\n\t\treturn excise()", New: "return excise()"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-knows-an-uncommitted-key",
		Bug:   "The keys of a batch that was never committed stay known.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/batch.go", Old: "if b.uncommitted {", New: "if false {"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-covers-a-snapshot",
		Bug:   "Slots stay covered while a snapshot replaces their keys, so scans leave the new ones out.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/index.go", Old: "if !ix.enabled.Load() {", New: "if true {"}},
		Suite: []string{"sim", "keyindex"},
	},
	{
		Name:  "index-withdrawal-not-flushed",
		Bug:   "A crash keeps an ingested snapshot and loses the withdrawal of its coverage.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/index.go", Old: "err != nil || !ix.unflushed {", New: "err != nil || true {"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-build-outlives-a-snapshot",
		Bug:   "The builder covers slots whose keys were replaced after it had read them.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/index.go", Old: "\t\tix.claimed.Remove(arc)\n", New: ""}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-build-overtakes-a-batch",
		Bug:   "The builder starts while a batch from before the upgrade can still add a key without an entry.",
		Edits: []Edit{{File: "raftstore/storage/keyindex/jobs.go", Old: "!ix.batches.all(true)", New: "!ix.batches.indexing.Load()"}},
		Suite: []string{"keyindex"},
	},
	{
		Name:  "index-precedes-the-upgrade",
		Bug:   "Slots are covered at a cluster version whose nodes may add keys without entries.",
		Edits: []Edit{{File: "raftstore/storage/version.go", Old: "if feature.KeyIndex.EnabledAt(e.ClusterVersion()) {", New: "if feature.KeyIndex.EnabledAt(e.ClusterVersion()) || true {"}},
		Suite: []string{"sim"},
	},
}
