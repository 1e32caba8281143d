package mutants

// caches has the bugs in the caches, cache leases and locks of clients.
var caches = []Mutant{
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
		Name: "atomic-read-trusts-absence",
		Bug:  "A key that is absent in both rounds of an atomic read counts as unchanged, although it was created and deleted in between.",
		Edits: []Edit{{
			File: "client/versions.go",
			Old:  "since = cmp.Or(a.GetAbsentSince(), a.GetShardVersion())",
			New:  "since = cmp.Or(since)",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "update-skips-validation",
		Bug:  "An Update whose function fails or writes nothing is not run again after a conflict has ended its reads.",
		Edits: []Edit{{
			File: "client/update_commit.go",
			Old:  "return tx.changed, err",
			New:  `return "", err`,
		}},
		Suite: []string{"update-verdicts"},
	},
	{
		Name: "update-without-guard",
		Bug:  "Update commits the writes of a holder that has lost its lock.",
		Edits: []Edit{{
			File: "client/update_commit.go",
			Old:  "tx.newCommit(prepare), tx.terms.guards)",
			New:  "tx.newCommit(prepare), nil)",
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
			Old:  "st.scan.missing(slots, cause)",
			New:  "",
		}},
		Suite: []string{"client"},
	},
	{
		Name: "lease-before-its-prefix",
		Bug:  "A lease is granted under a prefix that is only proposed, so the next leader may have no grace period (CL1).",
		Edits: []Edit{{
			File: "raftstore/lease/grant.go",
			Old:  "covering(t.granting, name)",
			New:  "covering(t.guarded, name)",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-despite-write-in-flight",
		Bug:  "A put passes the gate, a get leases the old value, and then the put commits (CL2).",
		Edits: []Edit{{
			File: "raftstore/lease/grant.go",
			Old:  "case t.writing(name), ",
			New:  "case ",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-registered-after-the-read",
		Bug:  "A put between the read and the registration finds no holder, and the old value is leased (CL2).",
		Edits: []Edit{{
			File: "node/data/kvserver/batch.go",
			Old:  "b.claims = append(b.claims, leaseClaim{in.leases.claim(t.group, class.spec, op.Key), i, op.LeaseIfPresent})",
			New: `done, group, spec := b.read.Done, t.group, class.spec
			b.read.Done = func(values []replica.Value, version uint64, err error) {
				b.claims = append(b.claims, leaseClaim{in.leases.claim(group, spec, op.Key), i, op.LeaseIfPresent})
				done(values, version, err)
			}`,
		}},
		Suite: []string{"lease-server"},
	},
	{
		Name: "lease-renewed-without-a-round",
		Bug:  "A deposed leader renews a lease beyond its successor's grace period (CL3).",
		Edits: []Edit{{
			File: "node/data/kvserver/leases.go",
			Old:  "group.Get(&replica.Read{",
			New:  "group.Get(&replica.Read{ReadSpec: replica.ReadSpec{Level: replica.Any}, ",
		}},
		Suite: []string{"lease-server"},
	},
	{
		Name: "lease-revoked-after-apply",
		Bug:  "Holders are told after the write is applied, so a follower shows the new value and a later hit the old one (CL4).",
		Edits: []Edit{{
			File: "raftstore/lease/gate.go",
			Old:  "\t\t\tt.revoke(k, now)\n",
			New:  "\t\t\tt.late, k = append(t.late, k), nil\n",
		}, {
			File: "raftstore/lease/gate.go",
			Old:  "\tt.applied = max(t.applied, ticket)\n",
			New:  "\tt.applied = max(t.applied, ticket)\n\tfor _, k := range t.late {\n\t\tt.revoke(k, t.opts.Now())\n\t}\n\tt.late = nil\n",
		}, {
			File: "raftstore/lease/gate.go",
			Old:  "type inFlight struct {\n",
			New:  "type inFlight struct {\n\tlate []*key\n",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-without-a-grace-period",
		Bug:  "A new leader writes while its predecessor's leases are valid (CL6).",
		Edits: []Edit{{
			File: "raftstore/lease/gate.go",
			Old:  " && !t.inGrace(name, now)",
			New:  "",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-counted-from-the-answer",
		Bug:  "A lease counts from when its grant arrived, so a delayed grant outlasts the server's promise (CL7).",
		Edits: []Edit{{
			File: "client/conn_stream.go",
			Old:  "n.held.Granted(a, c.try.boot)",
			New:  "n.held.Granted(a, n.client.cfg.clock.Boot())",
		}},
		Suite: []string{"lease-client"},
	},
	{
		Name: "lease-revocation-overtakes-grant",
		Bug:  "A revocation overtakes its grant and is acknowledged, and then the grant is installed (CL7).",
		Edits: []Edit{{
			File: "client/internal/readcache/lease.go",
			Old:  "\t\tp.revocations++\n",
			New:  "",
		}},
		Suite: []string{"readcache"},
	},
	{
		Name: "lease-kept-in-a-split",
		Bug:  "A shard is split without releasing its leases, and the new shard writes at once (CL8).",
		Edits: []Edit{{
			File: "raftstore/group/split.go",
			Old:  "resume, err := g.releaseLeases(ctx, t)",
			New:  "resume, err := func() {}, ctx.Err()",
		}},
		Suite: []string{"lease-store"},
	},
	{
		Name:  "load-stored-without-guard",
		Bug:   "A load is stored although its key was invalidated meanwhile (RT2).",
		Edits: []Edit{{File: "client/readthrough/store.go", Old: "If(guard...)", New: "If(guard[:0]...)"}},
		Suite: []string{"read-through-sim", "read-through"},
	},
	{
		Name:  "load-stored-despite-mark",
		Bug:   "A load is stored for its whole TTL although a change of its key may still commit (RT11).",
		Edits: []Edit{{File: "client/readthrough/store.go", Old: ".If(client.KeyAbsent(mark))", New: ""}},
		Suite: []string{"origin"},
	},
	{
		Name:  "load-in-doubt-kept-too-long",
		Bug:   "A load under the mark of a dead writer is stored for its whole TTL (RT11).",
		Edits: []Edit{{File: "client/readthrough/store.go", Old: "min(r.ttl, c.cfg.InDoubtTTL)", New: "r.ttl"}},
		Suite: []string{"origin"},
	},
	{
		Name:  "load-under-mark-shared-late",
		Bug:   "A slow load under a mark also answers the callers that came long after a commit (RT11).",
		Edits: []Edit{{File: "client/readthrough/store.go", Old: "return current && inTime, err", New: "return current && (inTime || true), err"}},
		Suite: []string{"read-through"},
	},
	{
		Name:  "failed-change-removes-its-mark",
		Bug:   "A change whose function has failed removes its mark, although its commit may still arrive (RT11).",
		Edits: []Edit{{File: "client/readthrough/change.go", Old: "if !settled {", New: "if !settled && false {"}},
		Suite: []string{"origin"},
	},
	{
		Name:  "invalidation-removes-marks",
		Bug:   "InvalidateAll removes the marks of changes that may still commit (RT11).",
		Edits: []Edit{{File: "client/readthrough/invalidate.go", Old: "keys.Within(\"\", marks), ", New: "keys, "}},
		Suite: []string{"origin"},
	},
	{
		Name:  "change-ends-without-delete",
		Bug:   "A change leaves what was stored while its mark had lapsed (RT10).",
		Edits: []Edit{{File: "client/readthrough/change.go", Old: "m.update(ctx, client.OpDelete(key))", New: "m.update(ctx)"}},
		Suite: []string{"origin"},
	},
	{
		Name:  "change-ends-with-its-caller",
		Bug:   "A caller that hangs up cancels the end of its change (RT10).",
		Edits: []Edit{{File: "client/readthrough/change.go", Old: "c.endMarks(context.WithoutCancel(ctx), ch)", New: "c.endMarks(ctx, ch)"}},
		Suite: []string{"origin"},
	},
	{
		Name:  "changed-value-stored-without-guard",
		Bug:   "ChangeAndStore stores its value after a later write has been invalidated (RT3, RT10).",
		Edits: []Edit{{File: "client/readthrough/marks.go", Old: "If(client.VersionIs(m.key, m.version), guard)", New: "If(client.VersionIs(m.key, m.version))"}},
		Suite: []string{"origin"},
	},
	{
		Name:  "changed-value-stored-despite-mark",
		Bug:   "ChangeAndStore stores its value although another change may still commit (RT11).",
		Edits: []Edit{{File: "client/readthrough/marks.go", Old: "if len(m.wanted()) > 0 {", New: "if false {"}},
		Suite: []string{"origin"},
	},
	{
		Name:  "entry-read-as-another-shape",
		Bug:   "An entry is decoded as a type that did not write it (RT12).",
		Edits: []Edit{{File: "client/readthrough/entry.go", Old: "case e.shape == shape:", New: "case true:"}},
		Suite: []string{"origin"},
	},
	{
		Name:  "bounded-read-ignores-session",
		Bug:   "A replica ignores the session of a read with a staleness bound.",
		Edits: []Edit{{File: "node/data/kvserver/route.go", Old: "MinVersion: minVersion, MaxAge", New: "MaxAge"}},
		Suite: []string{"sim"},
	},
}
