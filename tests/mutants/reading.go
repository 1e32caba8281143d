package mutants

// reading: linearizable reads.
var reading = []Mutant{
	{
		Name: "leader-believes-itself",
		Bug:  "A leader's own word is a majority, so one that was deposed and has not noticed answers (rqlite#1950, RedisLabs/redisraft#19).",
		Edits: []Edit{{
			File: "raftstore/group/readindex/round.go",
			Old:  "return p.yes > p.Voters/2 }",
			New:  "return p.yes > p.Voters/2 || len(p.clocks) == 0 && p.yes > 0 }",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "leadership-checked-before",
		Bug:  "A read is served because its replica led when it came; nobody asks whether it still does (rqlite#1950, hashicorp/raft#603).",
		Edits: []Edit{{
			File: "raftstore/group/reads/read.go",
			Old:  "\tdefault:\n\t\trd.awaitReadIndex(c)\n",
			New:  "\tdefault:\n\t\tif rd.role.Serves() {\n\t\t\trd.release(rd.role.Raft().CommitIndex(), []*readCall{c})\n\t\t\treturn\n\t\t}\n\t\trd.awaitReadIndex(c)\n",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "old-answers-count",
		Bug:  "A round releases readers who came after its messages had left (etcd#20418; hashicorp/raft's VerifyLeader counts earlier answers).",
		Edits: []Edit{{
			File: "raftstore/group/reads/readindex.go",
			Old:  "\tif len(r.calls) > 0 {\n\t\trd.shared.counters",
			New:  "\tif r.ready {\n\t\tr.calls = append(r.calls, rd.backlog.takePending()...)\n\t}\n\tif len(r.calls) > 0 {\n\t\trd.shared.counters",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "voters-do-not-look",
		Bug:  "Voters answer a leader without looking at the term it asks about (etcd#20418 after a pause; hashicorp/raft's VerifyLeader).",
		Edits: []Edit{{
			File: "raftstore/group/reads/readindex.go",
			Old:  " && rd.role.Raft().CurrentTerm() == q.GetTerm()\n",
			New:  " && (rd.role.Raft().CurrentTerm() == q.GetTerm() || !q.GetWantTime())\n",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "index-of-what-is-applied",
		Bug:  "A read waits for what its leader has applied instead of what is committed (tikv#8034, #1682: a read index from too early).",
		Edits: []Edit{{
			File: "raftstore/group/reads/readindex.go",
			Old:  "r.index = rd.role.Raft().CommitIndex()",
			New:  "r.index = rd.applied.Current().Index",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "follower-does-not-wait",
		Bug:  "A follower answers a linearizable read without having applied what the leader told it to (tikv#16069).",
		Edits: []Edit{{
			File: "raftstore/group/reads/follower.go",
			Old:  "rd.release(indexes[i], calls[i])",
			New:  "rd.release(min(indexes[i], rd.applied.Current().Index), calls[i])",
		}},
		Suite: []string{"sim", "rules"},
	},
	{
		Name: "bounded-age-from-the-answer",
		Bug:  "How old an answer may be is counted from when it came, not from when it was asked for (rule R4; kubernetes#60478: older than it says).",
		Edits: []Edit{{
			File: "raftstore/group/reads/readindex.go",
			Old:  "rd.NoteReadIndex(r.began, r.index)",
			New:  "rd.NoteReadIndex(rd.shared.Clock.Boot(), r.index)",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "answers-hide-their-age",
		Bug:  "A replica says that what it answers without asking the leader is of this moment, and caches take it for that (kubernetes#59848).",
		Edits: []Edit{{
			File: "raftstore/group/reads/call.go",
			Old:  "\t\treturn c.age\n",
			New:  "\t\treturn 0\n",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "row-of-an-old-view",
		Bug:  "A slow reader puts into the row cache what a write has replaced meanwhile.",
		Edits: []Edit{{
			File: "raftstore/group/applied/rowcache/cache.go",
			Old:  "index != s.index || !fits",
			New:  "index > s.index || !fits",
		}},
		Suite: []string{"rowcache"},
	},
	{
		Name:  "scan-reads-newer-rows",
		Bug:   "A scan takes values from the row cache that are newer than its view.",
		Edits: []Edit{{File: "raftstore/scans/nodeview.go", Old: "shares[0].index})", New: "shares[0].index + 1})"}},
		Suite: []string{"rules"},
	},
	{
		Name: "view-ahead-of-its-index",
		Bug:  "A view that already has a committed batch passes for the state before it.",
		Edits: []Edit{{
			File: "raftstore/group/applied/mark.go",
			Old:  "!a.unpublished.Load() && ",
			New:  "",
		}},
		Suite: []string{"rows"},
	},
	{
		Name: "rows-outlive-a-split",
		Bug:  "A shard answers from the row cache for keys that it has given away.",
		Edits: []Edit{{
			File: "raftstore/group/apply.go",
			Old:  "if e.split || e.merge {",
			New:  "if e.merge {",
		}},
		Suite: []string{"rows"},
	},
	{
		Name: "rows-outlive-a-snapshot",
		Bug:  "A replica answers from the row cache what a snapshot has replaced.",
		Edits: []Edit{{
			File: "raftstore/group/snapshot.go",
			Old:  "g.applied.Rows().Reset(g.appliedIndex())",
			New:  "g.applied.Rows().Advance(g.appliedIndex(), nil, false)",
		}},
		Suite: []string{"rows"},
	},
}
