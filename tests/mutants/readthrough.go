package mutants

// readThrough: the cache in front of an origin (RT1 to RT7), and the age of cached reads.
var readThrough = []Mutant{
	{
		Name:  "load-stored-without-guard",
		Bug:   "A load is stored although its key was invalidated meanwhile (RT2).",
		Edits: []Edit{{File: "client/readthrough/store.go", Old: "If(guard...)", New: "If(guard[:0]...)"}},
		Suite: []string{"read-through-sim", "read-through"},
	},
	{
		Name:  "late-caller-shares-a-load",
		Bug:   "A caller that arrives after an invalidation gets the result of an earlier load (RT3).",
		Edits: []Edit{{File: "client/readthrough/lookup.go", Old: "f.asOf > arrived", New: "arrived > 0"}},
		Suite: []string{"read-through-sim", "read-through"},
	},
	{
		Name:  "every-process-loads",
		Bug:   "A process does not wait for another one's claim (RT1).",
		Edits: []Edit{{File: "client/readthrough/fill.go", Old: "const maxWaits = 3", New: "const maxWaits = 0"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "waiters-for-a-load-starve",
		Bug:   "A process waits for any number of failed loads (RT4).",
		Edits: []Edit{{File: "client/readthrough/fill.go", Old: "const maxWaits = 3", New: "const maxWaits = 1000"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "nested-load-has-no-permit",
		Bug:   "A loader keeps its permit while it waits for a nested load (RT5).",
		Edits: []Edit{{File: "client/readthrough/permits.go", Old: "p.nestedReads++\n\tp.settle(false)", New: "p.nestedReads++"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "loads-wait-in-a-cycle",
		Bug:   "Loads of one process wait for each other (RT5).",
		Edits: []Edit{{File: "client/readthrough/nesting.go", Old: "if reachable(f.blockers.call)[c] {", New: "if false {"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "claims-wait-in-a-cycle",
		Bug:   "Loads of different processes wait for each other (RT5).",
		Edits: []Edit{{File: "client/readthrough/claim.go", Old: "waits.claimsAwaitedBy(c.id)", New: "nil"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "failure-restores-stale-value",
		Bug:   "A failed reload writes back a value that was invalidated meanwhile (RT6).",
		Edits: []Edit{{File: "client/readthrough/store.go", Old: "[]client.Compare{client.VersionIs(c.cfg.Prefix+f.key, f.seen.version)}", New: "nil"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "stale-value-from-memory",
		Bug:   "MaxStale lets an expired value outlive its invalidation (RT6).",
		Edits: []Edit{{File: "client/readthrough/lookup.go", Old: "c.cfg.MaxStale == 0 ||", New: "true ||"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "loads-begin-too-late",
		Bug:   "Queued keys are loaded although no caller has time for the result (RT7).",
		Edits: []Edit{{File: "client/readthrough/permits.go", Old: "p == newcomer || p.isInTime()", New: "true"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "claims-crowd-out-stores",
		Bug:   "Every claim on a busy cluster gives up its permit, so claims pile up (RT7).",
		Edits: []Edit{{File: "client/readthrough/fill.go", Old: "max(c.missTime.Load(), c.claimTime.Load())", New: "0"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "expiring-key-stays-leased",
		Bug:   "A leased key is not revoked before it expires (CL9).",
		Edits: []Edit{{File: "raftstore/lease/grant.go", Old: "t.expiring.add(cb.key, v.Expires)", New: ""}},
		Suite: []string{"read-through-sim"},
	},
	{
		Name:  "cache-entries-never-age",
		Bug:   "A session read is served from the cache for ever (C4).",
		Edits: []Edit{{File: "client/internal/readcache/cache.go", Old: "c.boot()-s.Fetched <= q.MaxAge", New: "true"}},
		Suite: []string{"client"},
	},
	{
		Name:  "refusal-keeps-cache-entry",
		Bug:   "An entry stays in the cache after a refusal has proved it wrong (C5).",
		Edits: []Edit{{File: "client/cached_reads.go", Old: "\tc.evictRefuted(w)\n", New: ""}},
		Suite: []string{"kvtest"},
	},
	{
		Name:  "bounded-read-ignores-session",
		Bug:   "A replica ignores the session of a read with a staleness bound.",
		Edits: []Edit{{File: "node/kvserver/route.go", Old: "MinVersion: minVersion, MaxAge", New: "MaxAge"}},
		Suite: []string{"sim"},
	},
}
