package mutants

// membership: who a node is, and whether it is there.
var membership = []Mutant{
	{
		Name:  "unknown-candidate-gets-no-vote",
		Bug:   "A follower that has missed a move refuses to vote for the new member, so a majority never elects a leader.",
		Edits: []Edit{{File: "raftstore/transport/stream_in.go", Old: "g.admitCandidate(command)", New: ""}},
		Suite: []string{"members"},
	},
	{
		Name:  "leaving-voter-gets-its-removal",
		Bug:   "A voter that alone has its uncommitted removal keeps the others from electing a leader (S7).",
		Edits: []Edit{{File: "raftstore/transport/group.go", Old: "trimPendingRemoval(args, raft.ServerID(target))", New: ""}},
		Suite: []string{"members"},
	},
	{
		Name:  "same-successor-every-time",
		Bug:   "A leader that has to leave keeps choosing a successor that cannot win an election (P11).",
		Edits: []Edit{{File: "raftstore/group/role/transfer.go", Old: "range r.inTurn(set.Others)", New: "range set.Others"}},
		Suite: []string{"members"},
	},
	{
		Name: "healthy-with-one-copy",
		Bug:  "The status does not compare voters with the replication factor, so one copy of three is healthy.",
		Edits: []Edit{{
			File: "cluster/health/problems.go",
			Old:  ` s.underReplicated(),`,
			New:  "",
		}},
		Suite: []string{"health"},
	},
	{
		Name: "wiped-node-is-itself",
		Bug:  "A node's id is made of where its directory is, so that one which was emptied comes back as the same node, without the votes and entries that it had promised to keep (RethinkDB#5289, redisraft#2, cockroachdb#756).",
		Edits: []Edit{{
			File: "node/identity/dir.go",
			Old:  "\tnode, err := NewNodeID(random)\n",
			New:  "\tnode, err := NewNodeID(strings.NewReader(strings.Repeat(d.path, nodeIDBytes)))\n",
		}, {
			File: "node/identity/dir.go",
			Old:  "\t\"io/fs\"\n",
			New:  "\t\"io/fs\"\n\t\"strings\"\n",
		}},
		Suite: []string{"identity"},
	},
	{
		Name: "id-lost-and-drawn-again",
		Bug:  "A node that has lost its identity file draws a new id over the databases of the old one (openraft#2002).",
		Edits: []Edit{{
			File: "node/identity/dir.go",
			Old:  "if len(left) > 0 {",
			New:  "if len(left) < 0 {",
		}},
		Suite: []string{"identity"},
	},
	{
		Name: "hello-of-any-cluster",
		Bug:  "A node takes raft messages of another cluster that has its address (consul#843, redis#7287).",
		Edits: []Edit{{
			File: "raftstore/transport/stream_in.go",
			Old:  "case h.GetClusterId() != cluster:",
			New:  "case h.GetClusterId() == \"\":",
		}},
		Suite: []string{"transport"},
	},
	{
		Name: "gossip-of-any-cluster",
		Bug:  "Two clusters become one through a peer that both have known (consul#843, redis#7287).",
		Edits: []Edit{{
			File: "cluster/gossip/members.go",
			Old:  "return a != \"\" && b != \"\" && a != b }",
			New:  "return a != \"\" && b != \"\" && a != b && len(a) == 0 }",
		}},
		Suite: []string{"gossip"},
	},
	{
		Name: "old-address-wins",
		Bug:  "The old process of a node that was started again elsewhere is taken for the node (consul#733, #4879).",
		Edits: []Edit{{
			File: "cluster/gossip/members.go",
			Old:  "!ok || m.Run > held.Run {",
			New:  "!ok || m.Run < held.Run {",
		}},
		Suite: []string{"gossip"},
	},
	{
		Name: "retired-replica-reborn",
		Bug:  "A replica that was removed is born again, blank, by a message that came late (tikv#5852, #7475, #11457).",
		Edits: []Edit{{
			File: "raftstore/quarantine.go",
			Old:  "\tif s.engine.Log().IsRetired(",
			New:  "\tif replica == 0 && s.engine.Log().IsRetired(",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "lost-replica-reborn",
		Bug:  "A replica whose members have changed since the shard was created is made again, blank, where it is missing (rule N1; tikv#5852).",
		Edits: []Edit{{
			File: "node/replicas/create.go",
			Old:  "case rec.MemberEpoch != 1:",
			New:  "case rec.MemberEpoch == 0:",
		}},
		Suite: []string{"node"},
	},
	{
		Name: "older-build-let-in",
		Bug:  "A node that was away while an upgrade was finished comes back with the older build, and ends itself at the first entry that it does not know (CockroachDB refuses it by the cluster version).",
		Edits: []Edit{{
			File: "raftstore/transport/stream_in.go",
			Old:  "max(int(h.GetNewestLevel()), shardmap.FirstLevel) < n.opts.Level():",
			New:  "n.opts.Level() < shardmap.FirstLevel:",
		}},
		Suite: []string{"levels"},
	},
	{
		Name: "nobody-succeeds",
		Bug:  "The shards of a node whose process was killed wait for the election timeout, although its machine says that it is gone.",
		Edits: []Edit{{
			File: "raftstore/watchdog/succession.go",
			Old:  "\t\t\tif 0 <= place && place <= turn {\n",
			New:  "\t\t\tif 0 <= place && place <= turn && turn > last {\n",
		}},
		Suite: []string{"successors"},
	},
}

// disks: full ones, and a log that nobody reads.
var disks = []Mutant{
	{
		Name: "log-blocks",
		Bug:  "Whoever logs waits for the reader of the log: a blocked pipe stops reads and writes (etcd#22214).",
		Edits: []Edit{{
			File: "internal/logqueue/queue.go",
			Old:  "\tif q.bytes+len(line) > MaxBytes {\n\t\tq.dropped++\n\t\treturn len(line), nil\n",
			New:  "\tif q.bytes+len(line) > 0 {\n\t\treturn q.out.Write(line)\n",
		}},
		Suite: []string{"logqueue"},
	},
	{
		Name: "full-for-ever",
		Bug:  "A disk that was full is taken for full when it has space again (arcadedb#5345).",
		Edits: []Edit{{
			File: "raftstore/diskspace/guard.go",
			Old:  "now != g.Level() {",
			New:  "now > g.Level() {",
		}},
		Suite: []string{"diskspace"},
	},
}
