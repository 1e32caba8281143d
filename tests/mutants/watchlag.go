package mutants

// watchLag: watchers that know whether they are current.
var watchLag = []Mutant{
	{
		Name:  "watch-present-is-not-awaited",
		Bug:   "A barrier or UntilNow does not wait for changes that are still on their way (WH8).",
		Edits: []Edit{{File: "client/watch_present.go", Old: " && t.version >= version", New: ""}},
		Suite: []string{"watch-lag"},
	},
	{
		Name:  "barrier-ignores-the-loop",
		Bug:   "A barrier returns before the loop has processed its queue (WH8).",
		Edits: []Edit{{File: "client/watch_barrier.go", Old: "!w.await(reached)", New: "w.ctx.Err() != nil"}},
		Suite: []string{"watch-lag"},
	},
	{
		Name:  "watch-poll-passes-a-replay",
		Bug:   "A poll gives the position of the feed to a watch that is behind it (WH2).",
		Edits: []Edit{{File: "node/watchhub/poll.go", Old: "c == c.sub.live", New: "true"}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "mirror-is-current-on-resuming",
		Bug:   "A mirror says that it is current while it replays the changes from an outage (WH9).",
		Edits: []Edit{{File: "client/mirror/monitor.go", Old: "err = ErrBehind //", New: "//"}},
		Suite: []string{"watch-lag"},
	},
	{
		Name:  "watch-replays-any-backlog",
		Bug:   "A mirror that is far behind does not list its keys again (WH9).",
		Edits: []Edit{{File: "client/watch_shard.go", Old: " || t.skipsBacklog(set.Version)", New: ""}},
		Suite: []string{"watch-backlog"},
	},
}
