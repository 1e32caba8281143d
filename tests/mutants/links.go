package mutants

// links: how a cluster notices faulty links and works around them (ADR 0110).
var links = []Mutant{
	{
		Name:  "link-forgets-its-failures",
		Bug:   "A link that keeps reconnecting never counts as broken (LH1).",
		Edits: []Edit{{File: "internal/linkhealth/failures.go", Old: "f.since = cmp.Or(f.since, began)", New: ""}},
		Suite: []string{"link-records"},
	},
	{
		Name:  "large-packets-are-not-tested",
		Bug:   "An MTU black hole is forgotten once its traffic has moved (LH1).",
		Edits: []Edit{{File: "internal/linkhealth/record.go", Old: "r.echoWanted = true", New: ""}},
		Suite: []string{"link-records"},
	},
	{
		Name:  "a-stall-is-not-tested",
		Bug:   "Leaders return to a narrow link that has cost them an election before it was found slow.",
		Edits: []Edit{{File: "internal/linkhealth/record.go", Old: " || r.late(now, took-retransmission)", New: " && true"}},
		Suite: []string{"link-records"},
	},
	{
		Name:  "restarts-make-a-link-unstable",
		Bug:   "The restarts of a peer are blamed on the network (LH1).",
		Edits: []Edit{{File: "internal/linkhealth/record.go", Old: "run == 0 || run != r.run", New: "r.run == 0"}},
		Suite: []string{"link-records"},
	},
	{
		Name:  "pauses-make-a-link-slow",
		Bug:   "The pauses of a peer are blamed on the network (LH2).",
		Edits: []Edit{{File: "internal/linkhealth/record.go", Old: "r.peerPause = f.Pause", New: ""}},
		Suite: []string{"link-records"},
	},
	{
		Name:  "distance-makes-a-link-slow",
		Bug:   "A distant node counts as slow (LH2).",
		Edits: []Edit{{File: "internal/linkhealth/roundtrips.go", Old: "2*t.shortest()+", New: ""}},
		Suite: []string{"link-records"},
	},
	{
		Name:  "healthy-links-are-pinged",
		Bug:   "An idle node pings all its peers (LH3).",
		Edits: []Edit{{File: "internal/linkhealth/record.go", Old: "!r.running.Ping && r.wantsPings(now)", New: "!r.running.Ping"}},
		Suite: []string{"link-records"},
	},
	{
		Name:  "probe-ignores-the-leaders",
		Bug:   "A load balancer keeps a node that is cut off (LH4).",
		Edits: []Edit{{File: "node/status/readiness.go", Old: "string(rep.o.Serving.Problem())", New: "\"\""}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "a-blocked-leader-takes-all-out",
		Bug:   "One blocked node that leads all shards takes the others out of the load balancer (LH4).",
		Edits: []Edit{{File: "node/serving/monitor.go", Old: "grace += handOver", New: "grace += 0"}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "appends-never-shrink",
		Bug:   "A follower behind a narrow link never catches up.",
		Edits: []Edit{{File: "raftstore/transport/appendrate.go", Old: "r.bytes()/4", New: "r.bytes()"}},
		Suite: []string{"narrow-links"},
	},
	{
		Name:  "leaders-follow-their-own-copy",
		Bug:   "The copy of a replica makes a link slow, and each transfer of its leader starts it again.",
		Edits: []Edit{{File: "node/controller/linkreports.go", Old: " || tried || c.locks.busy(s.Shard)", New: " || tried && false"}},
		Suite: []string{"operations"},
	},
	{
		Name:  "short-partition-refuses-requests",
		Bug:   "A request fails that would have outlasted a short partition (LH5).",
		Edits: []Edit{{File: "node/serving/monitor.go", Old: "> cutOffAfter+checkEvery", New: "> 0"}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "cut-off-node-keeps-waiting",
		Bug:   "A node that is cut off keeps each request for five seconds (LH5).",
		Edits: []Edit{{File: "node/leadersearch/search.go", Old: "s.paused >= cutOffWait && s.cutOff()", New: "false"}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "unreachable-node-keeps-leading",
		Bug:   "A node that its peers cannot reach keeps its leaderships (LH6).",
		Edits: []Edit{{File: "raftstore/open.go", Old: "s.yieldIfUnreachable(now, &yielded)", New: "_ = yielded"}},
		Suite: []string{"bad-links"},
	},
	{
		Name:  "only-witnesses-count",
		Bug:   "A node keeps leading through its last connection, although nobody can reach it (LH6).",
		Edits: []Edit{{File: "raftstore/transport/blame.go", Old: " || !l.Up && now.Sub(l.Since) >= blamedAfter", New: ""}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "all-nodes-blame-each-other",
		Bug:   "In a ring of one-way faults, every node yields and leaves the load balancer (LH6).",
		Edits: []Edit{{File: "raftstore/transport/blame.go", Old: "!l.Up || !l.BlamedSince.IsZero()", New: "!l.Up"}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "slow-network-is-not-marked",
		Bug:   "A node with slow links keeps its leaderships (SL1).",
		Edits: []Edit{{File: "node/slownode/network.go", Old: "found[id] = true", New: ""}},
		Suite: []string{"bad-links"},
	},
	{
		Name:  "slow-link-keeps-its-leaders",
		Bug:   "Leaders stay at a single slow link.",
		Edits: []Edit{{File: "node/controller/links.go", Old: "lasting = linksOlderThan(slowLinkFor, c.congested)", New: ""}},
		Suite: []string{"bad-links"},
	},
	{
		Name:  "gossip-prevents-a-repair",
		Bug:   "A node whose data port is blocked is never repaired (LH7).",
		Edits: []Edit{{File: "node/controller/survey.go", Old: " && !c.cutOff[node.ID]", New: ""}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "hello-names-no-address",
		Bug:   "Without gossip, nodes keep dialing the old address of a peer.",
		Edits: []Edit{{File: "node/start.go", Old: " Heard: n.addresses.Heard,", New: ""}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "yield-without-a-quorum",
		Bug:   "A leader yields to voters that cannot elect anybody without it (LH6).",
		Edits: []Edit{{File: "raftstore/unreachable.go", Old: " || !s.othersCanElect(g)", New: ""}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "idle-links-hide-a-black-hole",
		Bug:   "In a large cluster, a node that drops large packets is never repaired (LH7).",
		Edits: []Edit{{File: "raftstore/transport/blame.go", Old: "l.health.Doubt()", New: "_ = l"}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "repair-deposes-the-only-leader",
		Bug:   "A repair hands a shard to a node that cannot ask the blocked leader for its vote (LH7).",
		Edits: []Edit{{File: "node/controller/linkreports.go", Old: " && running[id].GetLeaders() == 0", New: ""}},
		Suite: []string{"cut-off-node"},
	},
	{
		Name:  "slow-link-feeds-a-slow-node",
		Bug:   "Leaderships go back and forth between a slow link and a slow node (SL4).",
		Edits: []Edit{{File: "node/controller/links.go", Old: "led = c.withOnlyBetter(m, led, lasting, running)", New: ""}},
		Suite: []string{"cut-off-node"},
	},
}
