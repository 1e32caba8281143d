package mutants

// consensus has the bugs in elections, replication and linearizable reads.
var consensus = []Mutant{
	{
		Name:  "batch-passes-the-commit-index",
		Bug:   "After a pause, a follower applies entries that are not committed.",
		Edits: []Edit{{File: "raftstore/group/applybatch/collector.go", Old: "released, _ := c.env.Released()", New: "released, _ := c.env.Log.LastIndex()"}},
		Suite: []string{"apply-batches"},
	},
	{
		Name:  "batch-keeps-an-outdated-page",
		Bug:   "A page of the request table that is rewritten within its batch is stored in its first form.",
		Edits: []Edit{{File: "raftstore/state/pagewriter.go", Old: "pw.held[at] = encoded", New: "_ = at"}},
		Suite: []string{"state"},
	},
	{
		Name:  "announce-foreign-commit",
		Bug:   "A deposed leader announces its successor's commit for its own, replaced entry (S6).",
		Edits: []Edit{{File: "raftstore/transport/announce.go", Old: "if f.progress.Term == term {", New: "if true {"}},
		Suite: []string{"transport"},
	},
	{
		Name:  "announce-without-log-check",
		Bug:   "An announcement makes a follower commit its divergent tail (S6).",
		Edits: []Edit{{File: "raftstore/transport/announce.go", Old: "PrevIndex: index, PrevTerm: term, ", New: ""}},
		Suite: []string{"transport"},
	},
	{
		Name: "heartbeat-fast-path",
		Bug:  "Heartbeats change the term beside raft's main loop, and a deposed leader stamps its next entry with the new leader's term (hashicorp/raft#695).",
		Edits: []Edit{
			{
				File: "raftstore/transport/group.go",
				Old:  "func (g *Group) SetHeartbeatHandler(func(raft.RPC)) {}",
				New:  "func (g *Group) SetHeartbeatHandler(handle func(raft.RPC)) { g.handle.Store(&handle) }",
			},
			{
				File: "raftstore/transport/group.go",
				Old:  "\tleadership  leadership\n",
				New:  "\thandle      atomic.Pointer[func(raft.RPC)]\n\tleadership  leadership\n",
			},
			{
				File: "raftstore/transport/stream_in.go",
				Old:  "\t// There is room in both: nobody adds without the lock.\n",
				New: `	if a, ok := command.(*raft.AppendEntriesRequest); ok && isHeartbeat(a) {
		if handle := g.handle.Load(); handle != nil {
			go func() {
				reply := make(chan raft.RPCResponse, 1)
				(*handle)(raft.RPC{Command: command, RespChan: reply})
				in.respond(ref, <-reply, g)
			}()
			return peerv1.Refusal_REFUSAL_NONE
		}
	}
`,
			},
		},
		Suite: []string{"transport"},
	},
	{
		Name: "commit-not-clamped",
		Bug:  "A follower commits up to its own last entry instead of the last one that the leader has shown it, and applies a stale end of its log (hashicorp/raft, found in scylladb#9965 too).",
		Edits: []Edit{{
			File: "raftstore/transport/messages.go",
			Old:  "return min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))",
			New:  "return r.LeaderCommitIndex",
		}},
		Suite: []string{"transport"},
	},
	{
		Name: "vote-in-two-writes",
		Bug:  "The term of a vote and its candidate are written one after the other, and a crash between them leaves a vote that nobody gave (hashicorp/raft#661).",
		Edits: []Edit{
			{
				File: "raftstore/storage/logstore/group.go",
				Old: `		g.mu.Lock()
		defer g.mu.Unlock()
		g.staged = v
		return nil
`,
				New: `		g.mu.Lock()
		g.staged = v
		before := vote{term: v, candidate: append([]byte{}, g.state.vote.candidate...)}
		g.mu.Unlock()
		return g.db.answer(g.db.submit(&request{op: &voteOp{group: g, vote: before}, group: g}))
`,
			},
			{
				File: "raftstore/storage/logstore/group.go",
				Old:  "\tcase v.term == s.vote.term && !bytes.Equal(v.candidate, s.vote.candidate):\n\t\treturn refuse(kverr.Internal, g.id, \"cannot vote twice in term %d\", v.term)\n\tcase v.term == s.vote.term:\n",
				New:  "\tcase v.term == s.vote.term && bytes.Equal(v.candidate, s.vote.candidate):\n",
			},
		},
		Suite: []string{"logstore"},
	},
	{
		Name: "vote-not-synced",
		Bug:  "A vote is sent before it is durable, and after a power cut the voter gives another one in the same term (hashicorp/raft#661, Raft §5.2).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/group.go",
			Old:  "\tb.setRecord(recordKey(g.id, kindVote), encodeVote(v))\n",
			New:  "\tb.setRecordLazily(recordKey(g.id, kindVote), encodeVote(v))\n",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "no-first-entry-of-term",
		Bug:  "A new leader serves before an entry of its own term is applied, and does not know all that its predecessor acknowledged (RedisLabs/redisraft#18, #19).",
		Edits: []Edit{{
			File: "raftstore/group/writes/proposer.go",
			Old:  "for committed := false; !committed; {",
			New:  "for committed := true; !committed; {",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "entry-of-another-term-applies",
		Bug:  "What a deposed leader decided, the expiry of keys too, is applied under the term of its successor (etcd#12528: a deposed leader still revokes leases).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "if e.Term != term || m.lineage.Frozen() {",
			New:  "if e.Term > term || m.lineage.Frozen() {",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "log-end-left-behind",
		Bug:  "Entries of an older leader stay behind the ones that replace them, and are the log's end again after a restart (hashicorp/raft: appends after a failed truncation).",
		Edits: []Edit{{
			File: "raftstore/storage/logstore/writer.go",
			Old:  "if first <= s.last {",
			New:  "if first < s.boundary {",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "leader-counts-unsynced",
		Bug:  "A leader that sends entries before its disk has them counts itself too soon, and a power cut takes what it had acknowledged (Raft §3.8 of Ongaro's dissertation, 10.2.1).",
		Edits: []Edit{{
			File: "raftstore/transport/group.go",
			Old:  "	return g.awaitSync(f, last)\n",
			New:  "	return nil\n",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "single-voter-unsynced",
		Bug:  "A shard's only voter commits what its disk does not have yet.",
		Edits: []Edit{{
			File: "raftstore/group/raftlog.go",
			Old:  "return voters > 1",
			New:  "return voters > 0",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "last-removal-unsynced",
		Bug:  "A change that leaves a single voter is committed by that one before its disk has it.",
		Edits: []Edit{{
			File: "raftstore/group/raftlog.go",
			Old:  "if e.Type == raft.LogConfiguration {",
			New:  "if e.Type == raft.LogBarrier {",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "leader-lease-from-the-answer",
		Bug:  "A lease counts from the end of its round (LL1).",
		Edits: []Edit{{
			File: "raftstore/group/reads/readindex.go",
			Old:  "Extend(r.began)",
			New:  "Extend(rd.shared.Clock.Boot())",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-ignores-suspend",
		Bug:  "A lease does not expire while the machine sleeps (LL1).",
		Edits: []Edit{{
			File: "raftstore/group/reads/leased.go",
			Old:  "Clock.Boot()",
			New:  "Clock.Mono()",
		}, {
			File: "raftstore/group/reads/readindex.go",
			Old:  "began: rd.shared.Clock.Boot()",
			New:  "began: rd.shared.Clock.Mono()",
		}},
		Suite: []string{"leader-lease-store"},
	},
	{
		Name: "leader-lease-not-awaited",
		Bug:  "A new leader writes during its predecessor's lease (LL3).",
		Edits: []Edit{{
			File: "raftstore/group/role/leaderlease.go",
			Old:  "if left <= 0 {",
			New:  "if left <= leaderlease.Hold {",
		}},
		Suite: []string{"leader-lease-sim"},
	},
	{
		Name: "leader-lease-kept-in-a-split",
		Bug:  "A leader keeps its lease while its keys move to another shard (LL4).",
		Edits: []Edit{{
			File: "raftstore/group/leases.go",
			Old:  "t.LeaderLease.Suspend()",
			New:  "func() {}",
		}},
		Suite: []string{"leader-lease-store"},
	},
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
		Name: "row-outlives-its-ttl",
		Bug:  "A linearizable get returns an expired key from the row cache.",
		Edits: []Edit{{
			File: "raftstore/group/reads/cached.go",
			Old:  "v.Due(rd.dueFrom(c))",
			New:  "v.Due(0)",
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
	{
		Name: "polled-get-does-not-wait",
		Bug:  "A follower answers a get without having applied the index that its poll has proven (rule R2).",
		Edits: []Edit{{
			File: "raftstore/group/reads/poll.go",
			Old:  "rd.release(proof.Index, calls)",
			New:  "rd.release(min(proof.Index, rd.applied.Current().Index), calls)",
		}},
		Suite: []string{"spread-sim"},
	},
	{
		Name: "late-gets-share-a-poll",
		Bug:  "A poll releases gets that arrived after it had been sent (rule R3).",
		Edits: []Edit{{
			File: "raftstore/group/reads/poll.go",
			Old:  "\t\trd.NoteReadIndex(proof.Began, proof.Index)\n",
			New:  "\t\trd.NoteReadIndex(proof.Began, proof.Index)\n\t\tcalls = append(calls, rd.backlog.takePolling()...)\n",
		}},
		Suite: []string{"spread"},
	},
	{
		Name: "spread-get-needs-no-proof",
		Bug:  "A follower whose poll has failed answers a spread get from what it has (rule R5).",
		Edits: []Edit{{
			File: "raftstore/group/reads/poll.go",
			Old:  "\t\t\trd.lag.note(c.MaxLag, time.Now())\n\t\t\trd.drop(c, rd.role.Unavailable())\n",
			New:  "\t\t\trd.release(0, []*readCall{c})\n",
		}},
		Suite: []string{"spread-sim"},
	},
	{
		Name: "two-of-five-suffice",
		Bug:  "A follower asks only its leader although the two are no majority (rule R5).",
		Edits: []Edit{{
			File: "raftstore/group/readindex/poll.go",
			Old:  "return among > voters/2",
			New:  "return among >= 2 && voters > 0",
		}},
		Suite: []string{"spread"},
	},
}
