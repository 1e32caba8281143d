package mutants

// rollbacks: stale disks, cloned nodes, and replicas that diverge.
var rollbacks = []Mutant{
	{
		Name:  "stale-node-votes",
		Bug:   "Streams between nodes do not compare generations, so a rolled-back node elects a leader that lacks acknowledged writes.",
		Edits: []Edit{{File: "node/start.go", Old: "Generations: n.generations, ", New: ""}},
		Suite: []string{"stale"},
	},
	{
		Name:  "lost-writes-unnoticed",
		Bug:   "A follower that has lost acknowledged entries fetches them again without a word.",
		Edits: []Edit{{File: "node/store.go", Old: ", LostWrites: n.generations.MarkStale", New: ""}},
		Suite: []string{"stale"},
	},
	{
		Name:  "clone-starts",
		Bug:   "A copy of a running node's data directory starts and displaces that node.",
		Edits: []Edit{{File: "node/membership/staledata.go", Old: "if self < 0 {", New: "if self >= -1 {"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "applied-entry-deleted",
		Bug:   "A follower deletes entries that it has applied, and keeps their effects.",
		Edits: []Edit{{File: "raftstore/group/logguard.go", Old: "from <= first ||", New: "from <= first || from > 0 ||"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "crash-forgets-commits",
		Bug:   "After a crash, a follower gives up the committed entries that it had not flushed.",
		Edits: []Edit{{File: "raftstore/group/logguard.go", Old: "max(l.Applied(), l.group.log.Committed())", New: "l.Applied()"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "diverged-replica-deleted",
		Bug:   "Moving a diverged replica deletes the only copy of acknowledged writes.",
		Edits: []Edit{{File: "node/replicas/members.go", Old: "case !q.Diverged():", New: "case q.Replica != 0:"}},
		Suite: []string{"stale"},
	},
	{
		Name:  "same-term-same-entry",
		Bug:   "Entries with the same index and term count as equal although the term had two leaders.",
		Edits: []Edit{{File: "raftstore/group/divergence/probe.go", Old: "d.Checksum = sum.Sum64()", New: "d.Checksum = 0"}},
		Suite: []string{"rollbacks"},
	},
	{
		Name:  "replaced-follower-unprobed",
		Bug:   "A leader appends to a copy of its follower without comparing their logs.",
		Edits: []Edit{{File: "raftstore/transport/sender.go", Old: "if !s.probed && !hasProbe &&", New: "if false &&"}},
		Suite: []string{"transport"},
	},
	{
		Name:  "idle-leader-never-probes",
		Bug:   "A diverged copy of a follower keeps serving for as long as its leader is idle.",
		Edits: []Edit{{File: "raftstore/transport/followers.go", Old: "f.matches && !a.GetNeedsProbe()", New: "f.matches && true"}},
		Suite: []string{"transport"},
	},
	{
		Name:  "two-leader-processes",
		Bug:   "A follower takes entries from a leader and from its copy in turns.",
		Edits: []Edit{{File: "raftstore/transport/sender.go", Old: "time.Since(s.heard) < timeout", New: "false"}},
		Suite: []string{"transport"},
	},
}
