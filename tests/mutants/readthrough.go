package mutants

// readThrough: the cache in front of an origin (RT1 to RT4), and the age of cached reads.
var readThrough = []Mutant{
	{
		Name:  "load-stored-without-guard",
		Bug:   "A load is stored although its key was invalidated meanwhile (RT2).",
		Edits: []Edit{{File: "client/readthrough/fill.go", Old: "Txn().If(guard)", New: "Txn()"}},
		Suite: []string{"read-through-sim", "read-through"},
	},
	{
		Name:  "late-caller-shares-a-load",
		Bug:   "A caller that arrives after an invalidation gets the result of an earlier load (RT3).",
		Edits: []Edit{{File: "client/readthrough/flights.go", Old: "f.asOf > arrived", New: "arrived > 0"}},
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
