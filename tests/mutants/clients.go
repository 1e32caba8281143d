package mutants

// clients: the cache and the streams of the client library.
var clients = []Mutant{
	{
		Name: "cache-goes-back",
		Bug:  "A slow old answer replaces a newer one in the cache (kubernetes#59848, #60478).",
		Edits: []Edit{{
			File: "client/internal/readcache/cache.go",
			Old:  "if state.ShardVersion < old.ShardVersion {",
			New:  "if false {",
		}},
		Suite: []string{"readcache"},
	},
	{
		Name: "cache-undoes-own-write",
		Bug:  "A read that was under way brings back what this client has overwritten meanwhile (kubernetes#59848).",
		Edits: []Edit{{
			File: "client/internal/readcache/cache.go",
			Old:  "\t\tp.minVersion = max(p.minVersion, version)\n",
			New:  "\t\tp.minVersion = min(p.minVersion, version)\n",
		}},
		Suite: []string{"readcache"},
	},
	{
		Name: "atomic-read-trusts-absence",
		Bug:  "A key that is absent in both rounds of an atomic read counts as unchanged, although it was created and deleted in between.",
		Edits: []Edit{{
			File: "client/get_atomic.go",
			Old:  " && (before.Version != 0 || before.Served.ShardVersion == after.Served.ShardVersion)",
			New:  "",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "update-skips-validation",
		Bug:  "An Update whose function fails or writes nothing returns what it concluded from reads that never held together.",
		Edits: []Edit{{
			File: "client/update_commit.go",
			Old:  "if _, ok := tx.latest[item.Key]; !ok {",
			New:  "if false {",
		}},
		Suite: []string{"update-verdicts"},
	},
	{
		Name: "cache-swept-by-cold-keys",
		Bug:  "Eviction ignores how often entries are read, so one pass over cold keys evicts the hot ones.",
		Edits: []Edit{{
			File: "client/internal/readcache/eviction.go",
			Old:  "uses > 0 && chances > 0 {",
			New:  "uses > maxUses && chances > 0 {",
		}},
		Suite: []string{"readcache"},
	},
	{
		Name: "cache-fresh-at-the-answer",
		Bug:  "A cached answer counts as fresh from when it came instead of when it was asked for (kubernetes#59848: stale by as long as the answer took).",
		Edits: []Edit{{
			File: "client/cached_reads.go",
			Old:  "Fresh: c.freshness(),",
			New:  "Fresh: c.freshness() + c.try.owner.client.cfg.clock.Boot() - c.try.boot,",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "cache-trusts-every-replica",
		Bug:  "An answer of a replica that lags counts as fresh as one of the leader (kubernetes#59848: stale by as long as the replica lagged).",
		Edits: []Edit{{
			File: "client/cached_reads.go",
			Old:  "return c.try.boot - time.Duration(age)*time.Microsecond",
			New:  "return c.try.boot",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "silent-stream-trusted",
		Bug:  "A watch whose stream has died without a word waits for ever (opensandbox#1673, #1533).",
		Edits: []Edit{{
			File: "client/watch_stream.go",
			Old:  "disarm := c.arm(watchIdleTimeout)",
			New:  "disarm := c.arm(1000 * watchIdleTimeout)",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "locked-command-killed-late",
		Bug:  "A command that ignores SIGTERM keeps running after its lock has expired.",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/supervise/enforce.go",
			Old:  "s.deadline - killMargin - s.grace",
			New:  "s.deadline",
		}},
		Suite: []string{"supervise"},
	},
	{
		Name: "update-without-guard",
		Bug:  "Update commits the writes of a holder that has lost its lock.",
		Edits: []Edit{{
			File: "client/update_commit.go",
			Old:  "tx.commitGuarded(ctx, t, tx.terms.guards)",
			New:  "tx.commitGuarded(ctx, t, nil)",
		}},
		Suite: []string{"lock"},
	},
	{
		Name: "lock-certain-too-long",
		Bug:  "A lock counts as held from when its renewal was answered instead of when it was sent, so two hold it, for as long as the answer took.",
		Edits: []Edit{{
			File: "client/lock/lease.go",
			Old:  "\tl.acknowledged(sent)\n\treturn nil\n",
			New:  "\tl.acknowledged(max(sent, l.now()))\n\treturn nil\n",
		}},
		Suite: []string{"lock"},
	},
	{
		Name: "skipped-shard-not-reported",
		Bug:  "A scan skips a lost shard silently, so a partial export passes for a complete one.",
		Edits: []Edit{{
			File: "client/scan_partial.go",
			Old:  "s.missing(src.arc, err)",
			New:  "",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "watch-skips-collection-silently",
		Bug:  "A watch of values leaves out the change of a collection without an error.",
		Edits: []Edit{{
			File: "client/watch_run.go",
			Old:  "if d.err != nil {",
			New:  "if false {",
		}},
		Suite: []string{"kvtest"},
	},
	{
		Name: "resumed-scan-goes-back",
		Bug:  "An interrupted scan continues on a replica that is behind its token, so a watch from the token misses changes.",
		Edits: []Edit{{
			File: "client/scan_shard.go",
			Old:  "max(req.MinVersion, src.version)",
			New:  "req.MinVersion",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "cursor-without-minimum",
		Bug:  "A later page over HTTP is older than the first page's position, so a watch from there misses changes.",
		Edits: []Edit{{
			File: "node/rangeread/page.go",
			Old:  "next.first = p.Position",
			New:  "",
		}},
		Suite: []string{"http-cursor"},
	},
}
