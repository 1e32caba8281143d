package mutants

// namespaces has the bugs in etcd namespaces.
var namespaces = []Mutant{
	{
		Name: "etcd-deletion-visible-early",
		Bug:  "Reads see a large deletion before its last step (NS2).",
		Edits: []Edit{{
			File: "internal/mvcc/range.go",
			Old:  "\t\trevision = res.Revision\n",
			New:  "\t\trevision = res.Revision\n\t\tif s.Deleting {\n\t\t\trevision++\n\t\t}\n",
		}},
		Suite: []string{"etcd-sim"},
	},
	{
		Name: "etcd-false-progress",
		Bug:  "A request for progress is answered while a watcher is still catching up (EW2).",
		Edits: []Edit{{
			File: "node/ports/etcd/watch/responses.go",
			Old:  " || len(t.behind) > 0",
			New:  "",
		}},
		Suite: []string{"etcd-sim"},
	},
	{
		Name: "etcd-watch-skips-gap",
		Bug:  "A watcher that has caught up misses the revisions that were written during its last read (EW1).",
		Edits: []Edit{{
			File: "node/ports/etcd/watch/subscriber.go",
			Old:  "next < queued && ",
			New:  "next > queued && ",
		}},
		Suite: []string{"etcd-watch"}, // in the simulator, no time passes in the gap
	},
	{
		Name: "etcd-lease-expires-early",
		Bug:  "A new leader gives a lease less time than its predecessor has promised (LT3).",
		Edits: []Edit{{
			File: "node/data/namespaces/leasetimers/table.go",
			Old:  "now+listed.grace()",
			New:  "now+listed.ttl()/4",
		}},
		Suite: []string{"etcd-sim"},
	},
}
