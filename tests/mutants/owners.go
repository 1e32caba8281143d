package mutants

// owners: a request ID belongs to its user.
var owners = []Mutant{
	{
		Name: "owners-share-results",
		Bug:  "A user who sends another's request ID gets that user's stored result.",
		Edits: []Edit{{
			File: "raftstore/state/requests.go",
			Old:  "if !c.owner.meets(r.Owner) {",
			New:  "if false {",
		}},
		Suite: []string{"state"},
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
		Name: "lagging-leader-applies-twice",
		Bug:  "A leader that has not learned of the upgrade applies a write again that was recorded with its user.",
		Edits: []Edit{{
			File: "raftstore/state/owner.go",
			Old:  "o == other || o == NoOwner || other == NoOwner",
			New:  "o == other || o == NoOwner",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "owners-before-finish",
		Bug:  "A leader records users while older replicas, which cannot apply such entries, may still run.",
		Edits: []Edit{{
			File: "node/kvserver/batch.go",
			Old:  "feature.UserRequestIDs",
			New:  "feature.Placement",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name: "idempotency-ids-from-any-caller",
		Bug:  "A gRPC caller may send the client IDs of idempotency keys, and so blocks those of all users.",
		Edits: []Edit{{
			File: "node/kvserver/validate.go",
			Old:  "!c.port && c.clientOf(op).ForIdempotency()",
			New:  "false",
		}},
		Suite: []string{"request-ids"},
	},
}
