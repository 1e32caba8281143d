package mutants

// watchFiles: watches that catch up from the history files.
var watchFiles = []Mutant{
	{
		Name:  "watch-starts-before-a-gap",
		Bug:   "A watch is served from before a gap, where the history may have been discarded (HF1).",
		Edits: []Edit{{File: "node/watchhub/history.go", Old: "c.version >= floor", New: "true"}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "watch-pages-outlive-their-feed",
		Bug:   "A watch continues to read the files after a discard (HF3).",
		Edits: []Edit{{File: "node/watchhub/pages.go", Old: "c.sub.feed.failure()", New: "nil"}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "watch-shares-page-of-other-slots",
		Bug:   "A piece skips the versions of a page that was read for other slots (WH1).",
		Edits: []Edit{{File: "node/watchhub/siblings.go", Old: "advances := covered &&", New: "advances := (covered || true) &&"}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "watch-shares-page-it-has-passed",
		Bug:   "A piece that is ahead of its sibling receives changes again (WH1).",
		Edits: []Edit{{File: "node/watchhub/siblings.go", Old: " && page.Changes[i].Version > s.version", New: ""}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "watch-progress-passes-pages",
		Bug:   "Progress ignores the watches that wait for a page (WH2).",
		Edits: []Edit{{File: "node/watchhub/stream.go", Old: "slices.Concat(s.behind, s.pager.waiting)", New: "slices.Concat(s.behind)"}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "watch-inherits-progress",
		Bug:   "A new watch skips to the position of one that its client has canceled (WH2).",
		Edits: []Edit{{File: "node/watchhub/cursor.go", Old: "sub.dropped = true", New: ""}},
		Suite: []string{"watchhub"},
	},
}
