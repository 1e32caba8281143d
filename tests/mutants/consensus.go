package mutants

// consensus: what hashicorp/raft gets wrong by itself, or wants from its owner.
var consensus = []Mutant{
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
				File: "raftstore/logstore/group.go",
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
				File: "raftstore/logstore/group.go",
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
			File: "raftstore/logstore/group.go",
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
			File: "raftstore/logstore/writer.go",
			Old:  "if first <= s.last {",
			New:  "if first < s.boundary {",
		}},
		Suite: []string{"logstore"},
	},
	{
		Name: "hung-disk-keeps-leading",
		Bug:  "A leader whose log is not synced any more sends heartbeats for ever, so that nobody else is elected (hashicorp/raft#503, #614, #683).",
		Edits: []Edit{{
			File: "raftstore/diskhealth/replica.go",
			Old:  "wait := max(lag, logWait)",
			New:  "wait := lag",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "last-thaw-exits",
		Bug:  "After a freeze of all disks, the node whose disk thaws last exits as soon as the others work again.",
		Edits: []Edit{{
			File: "raftstore/diskhealth/exit.go",
			Old:  "min(hang.For, d.runtime-d.waitedAt) >= d.env.ExitTimeout",
			New:  "!waits && hang.For >= d.env.ExitTimeout",
		}},
		Suite: []string{"stalls"},
	},
	{
		Name: "backlog-is-a-hang",
		Bug:  "A node exits because its database waits for flushes, although its disk works.",
		Edits: []Edit{{
			File: "raftstore/diskhealth/exit.go",
			Old:  "return min(waited, max(db.oldest.age, db.quiet.age))",
			New:  "return waited",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "heartbeats-wait-for-syncs",
		Bug:  "A leader loses its lease while its heartbeats wait behind the syncs of slow followers.",
		Edits: []Edit{{
			File: "raftstore/transport/slowdisks.go",
			Old:  "g.storing.Load() == 0",
			New:  "g.storing.Load() >= 0",
		}},
		Suite: []string{"stalls"},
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
		Name: "leader-waits-for-older-entry",
		Bug:  "A leader waits for the sync of the entry before the one that it counts.",
		Edits: []Edit{{
			File: "raftstore/transport/group.go",
			Old:  "	return g.awaitSync(f, last)\n",
			New:  "	return g.awaitSync(f, args.PrevLogEntry)\n",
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
		Name: "restarted-follower-untold",
		Bug:  "A leader takes what a follower had committed before its restart for known, and as long as nothing is written the follower applies nothing.",
		Edits: []Edit{{
			File: "raftstore/transport/followers.go",
			Old:  "	needsAppend = a.GetCommitted() < f.committed\n	f.committed = a.GetCommitted()\n",
			New:  "	f.committed = max(f.committed, a.GetCommitted())\n",
		}},
		Suite: []string{"transport"},
	},
	{
		Name: "newer-term-unheard",
		Bug:  "A leader goes on when a follower's heartbeats are answered in a newer term, and as long as nothing is written the follower has no leader.",
		Edits: []Edit{{
			File: "raftstore/transport/followers.go",
			Old:  "		f.committed = 0 // nothing is known of it\n		return true\n",
			New:  "		return false\n",
		}},
		Suite: []string{"transport"},
	},
	{
		Name: "follower-stuck",
		Bug:  "A follower that did not answer for a while is sent nothing more although it answers heartbeats again (hashicorp/raft#612).",
		Edits: []Edit{{
			File: "raftstore/transport/followers.go",
			Old:  "\tif f.reachable != nil {\n\t\tclose(f.reachable)\n",
			New:  "\tif f.reachable != nil && !resp.Success {\n\t\tclose(f.reachable)\n",
		}},
		Suite: []string{"sim"},
	},
}
