package mutants

// peerCalls: calls and streams to other nodes.
var peerCalls = []Mutant{
	{
		Name:  "peer-call-is-not-in-doubt",
		Bug:   "A change whose response is lost is reported as if it had not been sent.",
		Edits: []Edit{{File: "node/peers/call.go", Old: "(err, c.sent)", New: "(err, wire.Unsent)"}},
		Suite: []string{"peers"},
	},
	{
		Name:  "peer-silence-goes-unnoticed",
		Bug:   "A stream to a paused node never ends.",
		Edits: []Edit{{File: "node/peers/stream.go", Old: "silence.Reset(SilenceTimeout)", New: ""}},
		Suite: []string{"peers"},
	},
	{
		Name:  "peer-sends-no-heartbeats",
		Bug:   "An idle stream looks like one from a paused node.",
		Edits: []Edit{{File: "node/peers/stream.go", Old: "n > 0 || o.forced", New: "n > 0"}},
		Suite: []string{"peers"},
	},
	{
		Name:  "fanout-ignores-limit",
		Bug:   "All nodes are called at once, whatever the limit.",
		Edits: []Edit{{File: "internal/fanout/fanout.go", Old: "min(int(limit), len(items))", New: "len(items)"}},
		Suite: []string{"fanout"},
	},
	{
		Name:  "keepalive-waits-for-dead-nodes",
		Bug:   "Unreachable nodes use up the time of a keep-alive, so keys on the others expire.",
		Edits: []Edit{{File: "node/keepalive/cluster.go", Old: "fanout.AtOnce", New: "fanout.Bounded"}},
		Suite: []string{"keepalive"},
	},
	{
		Name:  "wrong-node-stays-connected",
		Bug:   "A connection that has reached another node is never dialed again.",
		Edits: []Edit{{File: "node/start.go", Old: " Verify: true,", New: ""}},
		Suite: []string{"addresses"},
	},
	{
		Name:  "answers-out-of-order",
		Bug:   "An answer of Raft is credited to a request of another type.",
		Edits: []Edit{{File: "raftstore/transport/messages.go", Old: "fits || response == nil", New: "true"}},
		Suite: []string{"transport"},
	},
}
