package mutants

// holdTurns: the turns and lanes of ADR 0108.
var holdTurns = []Mutant{
	{
		Name:  "all-holders-take-turns",
		Bug:   "Transactions that share only a quiet range wait for each other (RG5).",
		Edits: []Edit{{File: "raftstore/holds/request.go", Old: "if !r.writesKnown {", New: "if true {"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "holder-ignores-earlier-writers",
		Bug:   "A holder reads while an earlier one is about to write its range (RG5).",
		Edits: []Edit{{File: "raftstore/holds/queue.go", Old: " && !ahead.disturbs(r)", New: ""}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "older-holders-take-no-turns",
		Bug:   "The transactions of older clients hold a range together (RG5).",
		Edits: []Edit{{File: "raftstore/holds/request.go", Old: "return r.all[0].Overlaps(other.all[0])", New: "return false"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "hold-queue-has-no-limit",
		Bug:   "Waiting holds use up the memory of the node that keeps their turns.",
		Edits: []Edit{{File: "raftstore/holds/queue.go", Old: "if u.weight+r.weight > maxUserQueued || q.weight+r.weight > maxNodeQueued {", New: "if false {"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "hold-weighs-its-ranges",
		Bug:   "Only a few holds on many keys fit at a time (RG5).",
		Edits: []Edit{{File: "raftstore/holds/request.go", Old: "bits.Len(uint(len(ranges))) + depth", New: "bits.Len(0) + len(ranges) + depth"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "holds-share-one-lane",
		Bug:   "A short hold waits for the debt of a long one (RG4).",
		Edits: []Edit{{File: "raftstore/holds/budget.go", Old: "case usual.Length <= 0 || usual.Length > maxMediumHold:", New: "case true:"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "holds-have-no-spare-lane",
		Bug:   "A busy range uses up the budget of the others (RG4).",
		Edits: []Edit{{File: "raftstore/holds/budget.go", Old: "if wait > 0 && usual.Rested {", New: "if false {"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "busy-range-takes-the-spare-lane",
		Bug:   "A busy range uses up the budget of the others (RG4).",
		Edits: []Edit{{File: "raftstore/holds/usage.go", Old: "restFactor = 8", New: "restFactor = 0"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "each-lane-takes-a-quarter",
		Bug:   "The lanes together stop a writer of many ranges (RG4).",
		Edits: []Edit{{File: "raftstore/holds/budget.go", Old: "l.debt-left*laneRules[i].priority/priorities", New: "l.debt-amount"}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "short-reads-take-a-quarter",
		Bug:   "Frequent snapshots cost the writers a quarter of their rate (RG4).",
		Edits: []Edit{{File: "raftstore/holds/budget.go", Old: "s.factor = shortReadFactor", New: ""}},
		Suite: []string{"range-holds"},
	},
	{
		Name:  "hold-names-no-writes",
		Bug:   "Rivals hold a range together, and conflict (RG5).",
		Edits: []Edit{{File: "client/range_hold.go", Old: "req.Writes = sampleOfWrites(writes, lastChanged)", New: ""}},
		Suite: []string{"range-turns"},
	},
	{
		Name:  "turns-at-each-node",
		Bug:   "Rivals that ask different nodes do not take turns (RG5).",
		Edits: []Edit{{File: "node/rangecheck/holdturn.go", Old: "if node.ID == c.opts.Self {", New: "if true {"}},
		Suite: []string{"range-turns"},
	},
	{
		Name:  "turn-awaits-a-paused-node",
		Bug:   "No hold is granted while the keeper of the turns is paused (RG5).",
		Edits: []Edit{{File: "node/rangecheck/holdturn.go", Old: "defer c.opts.Leaders.Watch(leadersearch.Target{Node: node}, cancel)()", New: ""}},
		Suite: []string{"range-turns"},
	},
	{
		Name:  "paused-node-keeps-its-turn",
		Bug:   "A paused node blocks the rivals of its holds (RG5).",
		Edits: []Edit{{File: "node/rangecheck/holdturn.go", Old: "defer p.checker.opts.Leaders.Watch(leadersearch.Target{Node: shardmap.NodeID(req.Node)}, cancel)()", New: ""}},
		Suite: []string{"range-turns"},
	},
	{
		Name:  "peers-know-no-usual-length",
		Bug:   "Other nodes make a short hold wait for the debt of a long one (RG4).",
		Edits: []Edit{{File: "node/rangecheck/peers.go", Old: "Length: time.Duration(req.UsualLengthUs) * time.Microsecond, ", New: ""}},
		Suite: []string{"range-lanes"},
	},
	{
		Name:  "hold-names-any-number-of-writes",
		Bug:   "One request makes the queue compare any number of keys.",
		Edits: []Edit{{File: "node/kvserver/rangechecks.go", Old: "if len(req.Writes) > keyrange.MaxHoldWrites {", New: "if false {"}},
		Suite: []string{"range-turns"},
	},
	{
		Name:  "nodes-count-their-own-delays",
		Bug:   "A writer that waits at one node after another loses most of its time (RG4).",
		Edits: []Edit{{File: "node/rangecheck/hold.go", Old: "c.chargeOnPeer(ctx, node.ID, forPeers.Placement)", New: ""}},
		Suite: []string{"range-lanes"},
	},
}
