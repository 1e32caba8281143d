package mutants

// resumptions: what makes it safe to resume a snapshot, and to take it from a follower.
var resumptions = []Mutant{
	{
		Name: "files-of-two-views-combined",
		Bug:  "A staging is continued with the files of another view, so the replica has a state that never existed (SN6).",
		Edits: []Edit{{
			File: "raftstore/snapshot/partial.go",
			Old:  "return p.view == o.View && p.source == o.Source &&",
			New:  "return p.source == o.Source &&",
		}, {
			File: "raftstore/snapshot/incoming.go",
			Old:  "in.all.bytes != bytes || got != sum {",
			New:  "got == 0 && sum == 1 {",
		}},
		Suite: []string{"snapshot"},
	},
	{
		Name: "view-outside-the-log-adopted",
		Bug:  "A leader installs a view without checking that its log has the view's index and term (SN7).",
		Edits: []Edit{{
			File: "raftstore/snapshot.go",
			Old:  "return g.Log().GetLog(index, &entry) == nil && entry.Term == term",
			New:  "return entry.Term == 0",
		}},
		Suite: []string{"rules"},
	},
	{
		Name: "unprobed-replica-sends",
		Bug:  "A follower sends a snapshot although the leader does not know that their logs match (SN8).",
		Edits: []Edit{{
			File: "raftstore/transport/snapshot_choose.go",
			Old:  "if !o.g.trusts(source) {",
			New:  "if false {",
		}},
		Suite: []string{"rules"},
	},
}
