package mutants

// hungNodes covers how followers, clients and forwarding nodes leave a silent node.
var hungNodes = []Mutant{
	{
		Name:  "silent-leader-expires-late",
		Bug:   "Followers look at their leader's silence only when Raft's random timer fires (HN1).",
		Edits: []Edit{{File: "raftstore/watchdog/silence.go", Old: "left := timeout - now", New: "left := 3*timeout - now"}},
		Suite: []string{"silent-leaders"},
	},
	{
		Name:  "equal-candidates-both-run",
		Bug:   "Two candidates with equal logs pass the pre-vote and split the vote (HN1).",
		Edits: []Edit{{File: "raftstore/transport/prevote.go", Old: "answer.Granted = false", New: ""}},
		Suite: []string{"silent-leaders"},
	},
	{
		Name:  "deaf-leader-keeps-appending",
		Bug:   "The appends of a leader that cannot receive restart its followers' timeouts (HN1).",
		Edits: []Edit{{File: "raftstore/transport/group.go", Old: "g.awaitOverdueHeartbeat(f)", New: ""}},
		Suite: []string{"silent-leaders"},
	},
	{
		Name:  "living-leader-is-left",
		Bug:   "A write that cannot be repeated leaves a former leader that would have answered (HN2).",
		Edits: []Edit{{File: "node/leadersearch/attempt.go", Old: "w.Repeatable && leader.Term", New: "leader.Term"}},
		Suite: []string{"leader-tracker"},
	},
	{
		Name:  "old-response-stops-probes",
		Bug:   "A node that has once answered a step is never probed, so its silence goes unnoticed (HN2).",
		Edits: []Edit{{File: "node/leadersearch/probe.go", Old: "time.Since(t.responded[node]) < checkEvery/2", New: "!t.responded[node].IsZero()"}},
		Suite: []string{"leader-tracker"},
	},
	{
		Name:  "control-call-is-always-resent",
		Bug:   "A control call is sent again although it may have had an effect (HN2).",
		Edits: []Edit{{File: "node/leadersearch/call.go", Old: "!r.Resend && !Leaderless(err)", New: "false"}},
		Suite: []string{"leader-tracker"},
	},
	{
		Name:  "unary-retry-forgets-doubt",
		Bug:   "The refusal of a retry hides that the first attempt may have been applied (HN2).",
		Edits: []Edit{{File: "node/kvserver/forward.go", Old: "return at.inDoubt", New: "return a"}},
		Suite: []string{"relays"},
	},
	{
		Name:  "abandoned-calls-teach-nothing",
		Bug:   "Only calls that still wait can show that a node is silent (HN3).",
		Edits: []Edit{{File: "client/internal/health/record.go", Old: "r.dueSince.CompareAndSwap(0, int64(now)+1)", New: ""}},
		Suite: []string{"node-health"},
	},
	{
		Name:  "relay-drops-client-id",
		Bug:   "A relayed write reaches the leader without its stream's client ID (HN4).",
		Edits: []Edit{{File: "node/kvserver/relay.go", Old: "op.Number != 0 && len(op.ClientId) == 0", New: "false"}},
		Suite: []string{"relays"},
	},
	{
		Name:  "empty-node-speaks-for-the-cluster",
		Bug:   "A forwarded request fails with the refusal of an empty node that has taken the leader's address.",
		Edits: []Edit{{File: "node/forward/client.go", Old: "case kverr.NotInitialized, kverr.WrongCluster:", New: "case kverr.WrongCluster:"}},
		Suite: []string{"forwarding"},
	},
	{
		Name:  "fence-never-narrows",
		Bug:   "Slow fenced transactions keep their wide window (HN5).",
		Edits: []Edit{{File: "client/internal/fence/window.go", Old: "max(w.limit-1, minWindow)", New: "max(w.limit, minWindow)"}},
		Suite: []string{"fence"},
	},
	{
		Name:  "pings-add-to-an-overload",
		Bug:   "Every slow request causes pings (HN3).",
		Edits: []Edit{{File: "client/internal/health/backoff.go", Old: "return min(lateFactor*t.usual, maxPingAfter)", New: "return 0"}},
		Suite: []string{"node-health"},
	},
	{
		Name:  "verifications-never-back-off",
		Bug:   "One slow node makes every client ping all others each second (HN3).",
		Edits: []Edit{{File: "client/internal/health/backoff.go", Old: "min(2*v.pause, maxVerifyPause)", New: "0"}},
		Suite: []string{"node-health"},
	},
	{
		Name:  "an-election-delays-pings",
		Bug:   "One slow response makes the client slow to notice a silent node (HN3).",
		Edits: []Edit{{File: "client/internal/health/backoff.go", Old: "min(took, t.last, maxPingAfter)", New: "min(took, maxPingAfter)"}},
		Suite: []string{"node-health"},
	},
	{
		Name:  "response-times-not-recorded",
		Bug:   "The client pings for every request on a slow cluster (HN3).",
		Edits: []Edit{{File: "client/conn_stream.go", Old: "n.health.Responded(now, took)", New: "_ = took"}},
		Suite: []string{"client"},
	},
}
