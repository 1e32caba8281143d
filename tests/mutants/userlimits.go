package mutants

// userLimits: one user cannot take a node from the others (UL1 to UL8).
var userLimits = []Mutant{
	{
		Name:  "copies-are-free",
		Bug:   "A command pays only for its request, whatever it writes (UL7).",
		Edits: []Edit{{File: "node/resp/engine/userlimits.go", Old: "if bytes > 0 {", New: "if false {"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "rewrites-are-free",
		Bug:   "A forwarded write does not pay for the stored value that it copies (UL7).",
		Edits: []Edit{{File: "node/executor/do.go", Old: "bytes > 0 {", New: "false {"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "large-renewals-are-unlimited",
		Bug:   "Renewals of large values pass a bandwidth limit (UL7).",
		Edits: []Edit{{File: "node/userlimit/latecosts.go", Old: "take(bytes/renewalBytes,", New: "take(0,"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "script-time-is-free",
		Bug:   "A long script counts as one request (UL7).",
		Edits: []Edit{{File: "node/userlimit/latecosts.go", Old: "int(ran / scriptTimePerRequest)", New: "0"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "pipeline-outruns-its-limit",
		Bug:   "An admitted pipeline runs to its end, whatever it costs (UL7).",
		Edits: []Edit{{File: "node/userlimit/latecosts.go", Old: "debt > admittedAt+burst", New: "false"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "script-keeps-its-turn",
		Bug:   "A large script keeps other users waiting until it ends (UL8).",
		Edits: []Edit{{File: "node/resp/script/meter.go", Old: "ran-m.turnBegan > timeSlice", New: "false"}},
		Suite: []string{"script-turns"},
	},
	{
		Name:  "one-user-fills-the-script-queue",
		Bug:   "A full queue refuses the scripts of all users (UL8).",
		Edits: []Edit{{File: "node/resp/script/turns.go", Old: "most <= own+1", New: "own >= 0"}},
		Suite: []string{"script-turns"},
	},
	{
		Name:  "refused-stream-operation-runs",
		Bug:   "An operation of a stream is applied although it is refused (UL1).",
		Edits: []Edit{{File: "node/kvserver/stream.go", Old: "in.ops = ops[:admitted]", New: "in.ops = ops[:n]"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "reused-scan-stream-is-free",
		Bug:   "Only the first scan of a stream counts toward the rate limit (UL1).",
		Edits: []Edit{{File: "node/kvserver/idlescans.go", Old: "userlimit.Cost{Requests: 1}", New: "userlimit.Cost{}"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "flood-builds-a-backlog",
		Bug:   "Every read of a flood pauses, so keep-alives wait behind a growing backlog (UL3).",
		Edits: []Edit{{File: "node/userlimit/coalesce.go", Old: "-began >= blockedRead", New: "-began >= 0"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "limit-refuses-multi",
		Bug:   "MULTI is refused, and the commands after it run outside of their transaction (UL1).",
		Edits: []Edit{{File: "node/resp/userlimits.go", Old: "return e.immediate || e.right", New: "return e.right"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "limit-forgives-large-requests",
		Bug:   "What exceeds the burst is never paid for (UL2).",
		Edits: []Edit{{File: "node/userlimit/user.go", Old: "l.bytes.take(c.Bytes, now, maxDebt)", New: "l.bytes.take(c.Bytes, now, 0)"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "limit-refuses-keep-alives",
		Bug:   "A user at its rate limit loses its ephemeral keys (UL3).",
		Edits: []Edit{{File: "node/auth/clientlimits.go", Old: "method == kvv1.Ephemeral_KeepAlive_FullMethodName,", New: "false,"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "limit-stops-the-stream",
		Bug:   "A delayed refusal holds up lease acknowledgments, and so other users' writes (UL3).",
		Edits: []Edit{{File: "node/kvserver/userlimits.go", Old: "in.responder = delayedResponder{st, delay}", New: "time.Sleep(delay)"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "limit-spares-open-connections",
		Bug:   "A lower limit does not take connections back (UL4).",
		Edits: []Edit{{File: "node/userlimit/registry.go", Old: "byAge[most:]...", New: "byAge[:0]..."}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "applications-take-the-reserve",
		Bug:   "An application that runs as root locks the operators out (UL5).",
		Edits: []Edit{{File: "node/connlimit/reserve.go", Old: "limit += r.reserved / 2", New: "limit += r.reserved"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "refusals-are-not-delayed",
		Bug:   "A client that retries in a tight loop is answered at full speed.",
		Edits: []Edit{{File: "node/userlimit/refusal.go", Old: "Delay: max(delay, 0)", New: "Delay: 0"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "renewals-refused",
		Bug:   "A burst costs a user its locks (UL3).",
		Edits: []Edit{{File: "node/userlimit/renewal.go", Old: "return c.Renewal != NoRenewal &&", New: "return false &&"}},
		Suite: []string{"user-limits"},
	},
	{
		Name:  "one-user-fills-a-table",
		Bug:   "One user takes all of a request table or of the ephemeral keys (UL6).",
		Edits: []Edit{{File: "raftstore/state/shares.go", Old: "return own > free", New: "return free < bound"}},
		Suite: []string{"state"},
	},
}
