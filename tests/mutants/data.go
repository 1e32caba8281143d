package mutants

// data: shards, deadlines, scans and watches.
var data = []Mutant{
	{
		Name: "ownership-unchecked",
		Bug:  "An entry applies to a key that its shard does not hold any more (Dgraph 1.1.1, yugabyte-db#14005 after a split).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "if !m.record.Arc.Contains(slot) {",
			New:  "if m.record.Arc.To == 0 {",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "deadline-early",
		Bug:  "A key is gone before its time (etcd#2660, #17132: leases that run out early).",
		Edits: []Edit{{
			File: "raftstore/state/decide.go",
			Old:  "return min(now+o.TTL, MaxVersion)",
			New:  "return min(now+o.TTL-o.TTL/4, MaxVersion)",
		}},
		Suite: []string{"sim"},
	},
	{
		Name: "swept-never-again",
		Bug:  "A key whose sweep failed once, because its shard was being handed over, outlives its deadline for good (etcd#10686, #9935).",
		Edits: []Edit{{
			File: "raftstore/group/cleanup/expiry.go",
			Old:  "r.putBack(slots)",
			New:  "_ = slots",
		}},
		Suite: []string{"deadlines", "sim"},
	},
	{
		Name:  "cleanup-waits-for-a-shard",
		Bug:   "One shard whose reads or proposals hang stops expiration on all shards of its node (P11).",
		Edits: []Edit{{File: "raftstore/group/cleanup/replica.go", Old: "jobs.Go(func() {", New: "func(job func()) { job() }(func() {"}},
		Suite: []string{"cleanup"},
	},
	{
		Name: "deadline-noted-before-commit",
		Bug:  "A sweep looks for a key before the index has it, and never again.",
		Edits: []Edit{
			{File: "raftstore/group/apply.go", Old: "g.cleanup.Applied(e.changed, e.garbage)", New: ""},
			{File: "raftstore/group/apply.go", Old: "g.engine.AddAppliedBytes(", New: "g.cleanup.Applied(e.changed, e.garbage)\ng.engine.AddAppliedBytes("},
		},
		Suite: []string{"deadlines"},
	},
	{
		Name: "deadlines-unknown-to-heirs",
		Bug:  "A leader after a restart knows of no deadline that was set before, and sweeps none of those keys (etcd#10686).",
		Edits: []Edit{{
			File: "raftstore/group/cleanup/expiry.go",
			Old:  "if !indexRead {",
			New:  "if !indexRead && false {",
		}},
		Suite: []string{"deadlines"},
	},
	{
		Name: "one-wrong-clock",
		Bug:  "The time of a shard follows the fastest clock of its voters, so that one that is wrong lets keys expire (etcd#17132, Aerospike 3.99, cockroachdb#23104).",
		Edits: []Edit{{
			File: "raftstore/group/role/clock.go",
			Old:  "return sorted[len(sorted)-1-f], true",
			New:  "return sorted[len(sorted)-1], true",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "clocks-lag-by-the-round",
		Bug:  "A leader uses clock readings as old as its clock round, so shard time lags, and TTLs end early when the next leader corrects it.",
		Edits: []Edit{{
			File: "raftstore/group/readindex/clocks.go",
			Old:  "wall[i] = r.at(mono)",
			New:  "wall[i] = r.micros",
		}},
		Suite: []string{"clocks"},
	},
	{
		Name: "slow-round-confirms-any-clock",
		Bug:  "A leader whose clock is ahead attributes the whole difference to a slow clock round, and advances shard time by it.",
		Edits: []Edit{{
			File: "raftstore/group/readindex/clocks.go",
			Old:  " && now-micros <= uint64(maxTransit.Microseconds()) {",
			New:  " {",
		}},
		Suite: []string{"clocks"},
	},
	{
		Name: "time-goes-back",
		Bug:  "A leader whose clock went back while it was down takes the shard's time back with it (cockroachdb#23104, #83345).",
		Edits: []Edit{{
			File: "raftstore/group/role/clock.go",
			Old:  "\tnow := floor\n\tif c.base != 0 {",
			New:  "\tnow := uint64(0)\n\tif c.base != 0 {",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "page-swallows-a-key",
		Bug:  "A scan's page that is full counts its last key as given without giving it (cockroachdb#153357: a limit drops what it cuts off).",
		Edits: []Edit{{
			File: "raftstore/state/scan/scan.go",
			Old:  "\tp.Last, p.Done =",
			New:  "\tp.Items = p.Items[:min(len(p.Items), max(1, b.Items-1))]\n\tp.Last, p.Done =",
		}},
		Suite: []string{"scan", "kvserver"},
	},
	{
		Name: "watch-resumes-one-late",
		Bug:  "A watch that is taken up again begins one change too late (etcd#15220, #18089).",
		Edits: []Edit{{
			File: "raftstore/changes/buffer.go",
			Old:  "\trd.next = b.mu.first + uint64(n)\n",
			New:  "\tif rd.next = b.mu.first + uint64(n); rd.upTo > b.mu.floor && n < len(b.mu.entries) {\n\t\trd.next++\n\t}\n",
		}},
		Suite: []string{"changes", "sim"},
	},
	{
		Name: "watch-forgets-in-silence",
		Bug:  "Changes that are not remembered any more are left out of a watch without a word (etcd#17529, #19179: lost at compaction).",
		Edits: []Edit{{
			File: "raftstore/changes/buffer.go",
			Old:  "\t\tb.mu.floor = e.last()\n",
			New:  "",
		}},
		Suite: []string{"changes"},
	},
	{
		Name: "watch-misses-a-snapshot",
		Bug:  "A replica that installed a snapshot goes on with its watches as if it had seen what led to it (Consul#7939).",
		Edits: []Edit{{
			File: "raftstore/changes/buffer.go",
			Old:  "\tb.mu.floor, b.mu.last = last, last\n\tb.wakeLocked()",
			New:  "\tb.mu.last = last\n\tb.wakeLocked()",
		}},
		Suite: []string{"changes", "rules"},
	},
	{
		Name: "watch-drops-at-a-full-queue",
		Bug:  "The change that does not fit the queue of a stream is lost.",
		Edits: []Edit{{
			File: "node/watchhub/catchup.go",
			Old:  "sub.feed.reader.Fork(version - 1)",
			New:  "sub.feed.reader.Fork(version)",
		}},
		Suite: []string{"watchhub"},
	},
	{
		Name: "watch-rejoins-early",
		Bug:  "A watch that is catching up rejoins its feed before it has reached it.",
		Edits: []Edit{{
			File: "node/watchhub/catchup.go",
			Old:  "reached, err := s.replay(c, f.upTo.Load())",
			New:  "reached, err := s.replay(c, f.upTo.Load()-1)",
		}},
		Suite: []string{"watchhub"},
	},
	{
		Name: "watch-progress-passes-changes",
		Bug:  "Progress ignores the watches that are catching up.",
		Edits: []Edit{{
			File: "node/watchhub/stream.go",
			Old:  "min(c.sub.confirmed, c.version)",
			New:  "max(c.sub.confirmed, c.version)",
		}},
		Suite: []string{"watchhub"},
	},
	{
		Name: "watch-index-forgets-a-range",
		Bug:  "The index skips a long range that begins before a short one.",
		Edits: []Edit{{
			File: "node/watchhub/index.go",
			Old:  "c.end = laterEnd(c.end, left.end)",
			New:  "_ = left.end",
		}},
		Suite: []string{"watchhub"},
	},
	{
		Name: "shared-watch-never-asked-again",
		Bug:  "A watch on a shared stream continues after its permission was revoked.",
		Edits: []Edit{{
			File: "node/kvserver/watches.go",
			Old:  "if version == w.permissions.version {",
			New:  "if version >= w.permissions.version {",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name: "watch-tears-groups",
		Bug:  "Changes of one transaction arrive in several pieces, so that a watcher sees half of it (etcd#20221, #15271).",
		Edits: []Edit{{
			File: "node/watchhub/set.go",
			Old:  "changes[n].Version == changes[0].Version {",
			New:  "changes[n].Version < changes[0].Version {",
		}},
		Suite: []string{"kvserver", "sim"},
	},
	{
		Name:  "unindex-trusts-the-leader",
		Bug:   "A key that got an earlier expiration time back loses its index entry, and is never swept.",
		Edits: []Edit{{File: "raftstore/state/staledeadlines.go", Old: "deadline != current", New: "current+deadline != 0"}},
		Suite: []string{"stale-index"},
	},
	{
		Name:  "stale-entries-stay",
		Bug:   "Every rewrite of a key with a TTL takes space until that TTL ends.",
		Edits: []Edit{{File: "raftstore/group/cleanup/replica.go", Old: "if shard.Unindex &&", New: "if false &&"}},
		Suite: []string{"stale-index"},
	},
}
