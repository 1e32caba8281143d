package mutants

// ports: the executor behind the HTTP and Redis ports (X1 to X4), and the Redis ports (RP1 to RP4).
var ports = []Mutant{
	{
		Name: "port-forwards-unauthorized",
		Bug:  "A node that could not check a permission forwards the operation, and the leader trusts the name of its caller (X1).",
		Edits: []Edit{{
			File: "node/executor/lane.go",
			Old:  "func(p pending) bool { return !isNotLeader(p.last) }",
			New:  "func(p pending) bool { return p.last == nil }",
		}},
		Suite: []string{"executor"},
	},
	{
		Name: "port-scan-unauthorized",
		Bug:  "Scans run with the node's own certificate, so every user can list every key (X1).",
		Edits: []Edit{{
			File: "node/executor/ranges.go",
			Old:  "return e.opts.Guard.AuthorizeRange(ctx, verb, []byte(from), []byte(to))",
			New:  "_, _ = from, to\n\treturn nil",
		}},
		Suite: []string{"redis-access"},
	},
	{
		Name: "port-certificate-checked-once",
		Bug:  "An open connection keeps its user after the authority of its certificate was removed.",
		Edits: []Edit{{
			File: "node/executor/login.go",
			Old:  "if len(l.credentials.Certificates) == 0 {",
			New:  "if true {",
		}},
		Suite: []string{"redis-access"},
	},
	{
		Name: "unary-write-sent-twice",
		Bug:  "A unary write is sent again when its leader is slow to respond, although it has no request ID (K5).",
		Edits: []Edit{{
			File: "node/kvserver/forward.go",
			Old:  "if isRead(at.op) {",
			New:  "if at.op != nil {",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name: "search-waits-for-paused-leader",
		Bug:  "A forwarded get waits for a paused leader until its deadline, although another node leads by then.",
		Edits: []Edit{{
			File: "node/leadersearch/search.go",
			Old:  "max(attemptTimeout, now.Sub(s.began))",
			New:  "time.Hour",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name: "port-retry-overtaken",
		Bug:  "A refused write is retried after a later write of its slot was applied (X2).",
		Edits: []Edit{{
			File: "node/executor/lane.go",
			Old:  "case retry && i >= served[slotOf(op)]:",
			New:  "case retry:",
		}},
		Suite: []string{"executor"},
	},
	{
		Name: "port-write-without-request-id",
		Bug:  "A forwarded write whose answer is lost is applied again by its retry (X3).",
		Edits: []Edit{{
			File: "node/executor/do.go",
			Old:  "numbers.first+uint64(i), numbers.lowestOpen",
			New:  "uint64(0*i), 0",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "port-expired-id-renewed-in-doubt",
		Bug:  "A request id is renewed after the shard may have applied and forgotten it (X3).",
		Edits: []Edit{{
			File: "node/executor/lane.go",
			Old:  "kind == kverr.Expired && !p.inDoubt &&",
			New:  "kind == kverr.Expired &&",
		}},
		Suite: []string{"executor"},
	},
	{
		Name: "port-doubt-forgotten",
		Bug:  "The refusal of a retry is reported as \"not applied\", although an earlier attempt may have been (X4).",
		Edits: []Edit{{
			File: "node/executor/lane.go",
			Old:  "p.inDoubt || kind == kverr.OutcomeUnknown",
			New:  "kind == kverr.OutcomeUnknown",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "port-batch-divided-by-lease",
		Bug:  "The writes behind one that waits for a cache lease overtake it (RP2).",
		Edits: []Edit{{
			File: "raftstore/group/writes/leases.go",
			Old:  "if c.Indivisible {",
			New:  "if false {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "port-expiry-in-an-old-cluster",
		Bug:  "An absolute expiration time enters a log that replicas of an older release cannot apply.",
		Edits: []Edit{{
			File: "node/kvserver/validate.go",
			Old:  "kvop.HasAbsoluteExpiry(op) &&",
			New:  "false &&",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name: "redis-pipeline-in-parallel",
		Bug:  "The plain port applies the writes of a pipeline on different shards in any order (RP2).",
		Edits: []Edit{{
			File: "node/resp/engine/pipeline.go",
			Old:  "if len(commands) > 1 && s.client.OrderBySlot() {",
			New:  "if true {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "merge-divides-a-pipeline",
		Bug:  "A new leader that has not applied a merge takes only the later writes of a pipeline (RP2).",
		Edits: []Edit{{
			File: "node/kvserver/ordered.go",
			Old:  "if p.predatesMerge(ops) {",
			New:  "if false {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-reads-not-confirmed",
		Bug:  "Pipelined reads on several shards see an older state after a newer one (RP2).",
		Edits: []Edit{{
			File: "node/resp/engine/confirm.go",
			Old:  "g.keepUnchanged(view, newKeyReads(reads, seen))",
			New:  "",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "redis-redirect-overtaken",
		Bug:  "A transaction is applied before the redirected command that preceded it (RP2).",
		Edits: []Edit{{
			File: "node/resp/engine/redirect.go",
			Old:  "if len(s.moved) > 0 && len(keys) > 0 {",
			New:  "if false {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-cross-slot-overtaken",
		Bug:  "A pipelined command overtakes a cross-slot write that has a key in its slot (RP2).",
		Edits: []Edit{{
			File: "node/resp/dispatch.go",
			Old:  "CrossSlot: crossSlot}",
			New:  "CrossSlot: false}",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-script-loses-update",
		Bug:  "A script commits although a key that it has read was changed meanwhile (RP4).",
		Edits: []Edit{{
			File: "node/resp/command/view.go",
			Old:  "if e.read {",
			New:  "if false {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-mget-torn",
		Bug:  "MGET returns the first values that it reads from each shard (RP5).",
		Edits: []Edit{{
			File: "node/resp/engine/pipeline.go",
			Old:  "if c.mayBeTorn() {",
			New:  "if false {",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "redis-view-torn",
		Bug:  "A script or MULTI that writes nothing replies from a view that mixes two moments (RP5).",
		Edits: []Edit{{
			File: "node/resp/engine/confirm.go",
			Old:  "g.snapshot != nil && !readLater",
			New:  "g.alone != nil && !readLater",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "redis-absent-key-unconfirmed",
		Bug:  "A read misses that an absent key was created and deleted between its two rounds (RP5).",
		Edits: []Edit{{
			File: "node/resp/command/reads.go",
			Old:  "(a.Found || a.ShardVersion == b.ShardVersion)",
			New:  "true",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-scan-skips-rest-of-slot",
		Bug:  "SCAN moves on after the first page of a large slot.",
		Edits: []Edit{{
			File: "node/resp/scan.go",
			Old:  "if page.Next == slotorder.End {",
			New:  "if true {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-select-ignored",
		Bug:  "A connection whose SELECT was refused goes on to flush database 0 (RP6).",
		Edits: []Edit{{
			File: "node/resp/dispatch.go",
			Old:  "if c.noDatabase {",
			New:  "if false {",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-script-select-ignored",
		Bug:  "A script that catches the refusal of its SELECT writes to database 0 (RP6).",
		Edits: []Edit{{
			File: "node/resp/scripts.go",
			Old:  "v.Abort(errScriptDatabase)",
			New:  "",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "history-not-taken-back",
		Bug:  "A rolling restart erases the console's charts (UI6).",
		Edits: []Edit{{
			File: "node/status/traffic/replicator.go",
			Old:  "return responsible && id",
			New:  "return false && responsible && id",
		}},
		Suite: []string{"history"},
	},
	{
		Name: "history-copied-within-a-zone",
		Bug:  "The loss of a zone rewrites the console's charts (UI6).",
		Edits: []Edit{{
			File: "node/status/traffic/replicator.go",
			Old:  "rank[a.ID]-rank[b.ID], ",
			New:  "",
		}},
		Suite: []string{"history"},
	},
}
