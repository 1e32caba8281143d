package mutants

// leases: the cache leases of ADR 0018, in the order of their rules.
var leases = []Mutant{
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
		Name: "lease-prefix-removed-in-grace",
		Bug:  "A new leader removes a prefix during its grace period and hands over, and the third leader writes under the first one's leases (CL1).",
		Edits: []Edit{{
			File: "raftstore/lease/prefixes.go",
			Old:  "if now < t.graceEnd && slices.Contains(t.inherited, prefix) {",
			New:  "if false {",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-prefix-removed-while-held",
		Bug:  "A prefix is removed before its holders have returned their leases (CL1).",
		Edits: []Edit{{
			File: "raftstore/lease/prefixes.go",
			Old:  "if slices.Contains(l.prefixes, prefix) {",
			New:  "if !l.ending && slices.Contains(l.prefixes, prefix) {",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-prefix-removed-after-close",
		Bug:  "A leadership that has ended forgets its leases and removes their prefix with its last entry (CL1).",
		Edits: []Edit{{
			File: "raftstore/lease/prefixes.go",
			Old:  "if t.Closed() { //",
			New:  "if false { //",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-prefixes-not-loaded",
		Bug:  "A replica forgets the prefixes at a restart, and leads without a grace period (CL1).",
		Edits: []Edit{{
			File: "raftstore/state/machine.go",
			Old:  "prefixes: prefixes,",
			New:  "prefixes: prefixes[:0],",
		}},
		Suite: []string{"lease-state"},
	},
	{
		Name: "lease-in-an-old-cluster",
		Bug:  "Leases are granted while a node of an older release could become the leader, which would not wait for them (CL1).",
		Edits: []Edit{{
			File: "node/kvserver/leases.go",
			Old:  " || !enabled() {",
			New:  " {",
		}},
		Suite: []string{"lease-server"},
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
			File: "node/kvserver/batch.go",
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
		Name: "lease-after-a-writes-deadline",
		Bug:  "A proposed write stops counting as in flight at its deadline, and commits after its key was leased (CL2).",
		Edits: []Edit{{
			File: "raftstore/group/writes/proposer.go",
			Old:  "\tdata := encode(&entry, bytes)\n",
			New: `	data := encode(&entry, bytes)
	if ticket != 0 {
		time.AfterFunc(time.Until(calls[0].Deadline), func() { t.CacheLeases.Applied(ticket, w.applied.Current().LeasePrefixes) })
	}
`,
		}},
		Suite: []string{"lease-store"},
	},
	{
		Name: "lease-on-a-key-with-a-ttl",
		Bug:  "A key is leased just before it expires (CL9).",
		Edits: []Edit{{
			File: "raftstore/lease/grant.go",
			Old:  "case t.expiresWithin(v.Expires, wire.LeaseExpiryMargin):",
			New:  "case wire.LeaseExpiryMargin == 0:",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name:  "lease-outlasts-its-key",
		Bug:   "A lease is extended although a late revocation would outlast a key's TTL (CL9).",
		Edits: []Edit{{File: "raftstore/lease/expiry.go", Old: "if t.expiresWithin(k.expires, revocationTime) {", New: "if false {"}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-renewed-without-a-round",
		Bug:  "A deposed leader renews a lease beyond its successor's grace period (CL3).",
		Edits: []Edit{{
			File: "node/kvserver/leases.go",
			Old:  "group.Get(&replica.Read{",
			New:  "group.Get(&replica.Read{ReadSpec: replica.ReadSpec{Level: replica.Any}, ",
		}},
		Suite: []string{"lease-server"},
	},
	{
		Name: "lease-renewed-by-a-later-round",
		Bug:  "A renewal is confirmed by the round of a later leadership, which does not know the lease (CL3).",
		Edits: []Edit{{
			File: "raftstore/lease/holder.go",
			Old:  "if !r.lease.table.Closed() {",
			New:  "if true {",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-renewed-after-expiry",
		Bug:  "A lease expires, its key is written, and a late renewal revives the cached value (CL3).",
		Edits: []Edit{{
			File: "raftstore/lease/table.go",
			Old:  "\tl.resolved(now, true)\n\tt.drop(l)\n",
			New:  "\tl.resolved(now, true)\n\tt.drop(l)\n\tl.holder.leases[l.id] = l\n",
		}, {
			File: "raftstore/lease/holder.go",
			Old:  "l.table.live(l, now) {",
			New:  "l.table.live(l, now) || now >= l.expires {",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-holder-takes-all-memory",
		Bug:  "One stream can use all of a node's memory for leases (P9).",
		Edits: []Edit{{
			File: "raftstore/lease/holder.go",
			Old:  "own > r.maxBytes/holderShare",
			New:  "own > r.maxBytes",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-outlives-its-permission",
		Bug:  "Renewals do not check permissions, so a user who has lost access keeps getting hits.",
		Edits: []Edit{{
			File: "node/kvserver/leases.go",
			Old:  "\tl.checkPermissions()\n\trenewal,",
			New:  "\trenewal,",
		}},
		Suite: []string{"lease-server"},
	},
	{
		Name: "lease-without-the-permission",
		Bug:  "Read permission is enough to hold leases, and so to delay writers.",
		Edits: []Edit{{
			File: "node/auth/guard.go",
			Old:  "if verb == kvserver.VerbLease {",
			New:  "if false {",
		}},
		Suite: []string{"lease-access"},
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
		Name: "lease-ends-with-its-stream",
		Bug:  "A broken stream ends its callbacks, although the client may not have noticed and still serves hits (CL4).",
		Edits: []Edit{{
			File: "node/kvserver/leases.go",
			Old:  "\treturn l, nil\n",
			New:  "\tcontext.AfterFunc(l.ctx, func() {\n\t\tfor id := range uint64(100) {\n\t\t\tl.holder.Release(id)\n\t\t}\n\t})\n\treturn l, nil\n",
		}},
		Suite: []string{"lease-server"},
	},
	{
		Name: "lease-ends-when-overdue",
		Bug:  "An overdue acknowledgement ends the whole lease, although the client still relies on its other keys (CL4).",
		Edits: []Edit{{
			File: "raftstore/lease/table.go",
			Old:  "if now < l.expires {",
			New:  "if now < l.expires && !l.checkOverdue(now) {",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-renewed-when-overdue",
		Bug:  "A holder that renews but never acknowledges blocks writers indefinitely (CL4).",
		Edits: []Edit{{
			File: "raftstore/lease/holder.go",
			Old:  "l.ending || h.penalized(l, now) || ",
			New:  "l.ending || ",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-ignores-the-else-branch",
		Bug:  "The gate looks at only one branch of a transaction (CL4).",
		Edits: []Edit{{
			File: "raftstore/lease/gate.go",
			Old:  "{op.Txn.Then, op.Txn.Else}",
			New:  "{op.Txn.Then}",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-gate-open-after-close",
		Bug:  "A leadership that has ended forgets its callbacks and lets a last write through in its term (CL4).",
		Edits: []Edit{{
			File: "raftstore/lease/gate.go",
			Old:  "free := !t.Closed()",
			New:  "free := true",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-readers-starve-writers",
		Bug:  "A key is leased again before its blocked write has come back (CL4).",
		Edits: []Edit{{
			File: "raftstore/lease/grant.go",
			Old:  " || now < k.quietUntil",
			New:  "",
		}},
		Suite: []string{"lease-table"},
	},
	{
		Name: "lease-blocks-the-whole-batch",
		Bug:  "All writes of a PutMany wait for the silent holder of one of its keys (CL5).",
		Edits: []Edit{{
			File: "node/kvserver/waitlist.go",
			Old:  "\tfor i := range ops {\n",
			New: `	if table := b.group.Leases(); table != nil {
		_ = table.Wait(b.server.life, &ops[slices.IndexFunc(results, isBlocked)])
	}
	for i := range ops {
`,
		}},
		Suite: []string{"lease-server"},
	},
	{
		Name: "lease-holder-stalls-on-itself",
		Bug:  "A holder's blocked writes fill its stream, so its acknowledgement behind them is not read (CL5).",
		Edits: []Edit{{
			File: "node/kvserver/waitlist.go",
			Old:  "parkedShare = 8",
			New:  "parkedShare = 1",
		}},
		Suite: []string{"lease-server"},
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
		Name: "lease-gate-before-the-queue",
		Bug:  "Writes pass the gate when they are queued, which a new leader allows before it knows the prefixes (CL6).",
		Edits: []Edit{{
			File: "raftstore/group/writes/write.go",
			Old:  "type writeCall struct {\n",
			New:  "type writeCall struct {\n\tticket lease.Ticket\n",
		}, {
			File: "raftstore/group/writes/write.go",
			Old:  "\tc := &writeCall{Write: write}\n",
			New:  "\tc := &writeCall{Write: write}\n\tif table := w.role.Leases(); table != nil {\n\t\tc.blocked, c.ticket = table.Admit(write.Ops)\n\t}\n",
		}, {
			File: "raftstore/group/writes/leases.go",
			Old:  "c.blocked, own = t.CacheLeases.Admit(c.Ops)",
			New:  "own = c.ticket",
		}},
		Suite: []string{"lease-store"},
	},
	{
		Name: "lease-ignored-by-recovery",
		Bug:  "A survivor that does not know the prefixes takes over a shard without waiting for its leases (CL6).",
		Edits: []Edit{{
			File: "raftstore/recover.go",
			Old:  "err := outwaitLeases(ctx, shard);",
			New:  "err := ctx.Err();",
		}},
		Suite: []string{"lease-store"},
	},
	{
		Name: "lease-ignored-by-recreation",
		Bug:  "A recreated shard serves without waiting for the leases of the shard that it replaces (CL6).",
		Edits: []Edit{{
			File: "raftstore/seed.go",
			Old:  "err := outwaitLeases(ctx, rec.Shard);",
			New:  "err := ctx.Err();",
		}},
		Suite: []string{"lease-store"},
	},
	{
		Name: "lease-kept-in-a-transfer",
		Bug:  "A planned transfer does not release the leases, and costs writers a grace period (CL6).",
		Edits: []Edit{{
			File: "raftstore/group/transfer.go",
			Old:  "resume := g.offerLeasesBack(ctx, t)",
			New:  "resume := func() {}",
		}},
		Suite: []string{"lease-store"},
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
		Name: "lease-clock-cached",
		Bug:  "Hits use a clock reading that is refreshed periodically, so a process that resumes serves stale hits until the next tick (CL7).",
		Edits: []Edit{{
			File: "client/client.go",
			Old:  "c.cache = readcache.New(cfg.cacheBytes, c.shardTime.now, cfg.clock.Boot)",
			New: `var tick, reading atomic.Int64
		c.cache = readcache.New(cfg.cacheBytes, c.shardTime.now, func() time.Duration {
			if now := time.Now().UnixMilli(); tick.Swap(now) != now {
				reading.Store(int64(cfg.clock.Boot()))
			}
			return time.Duration(reading.Load())
		})`,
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
		Name: "lease-revived-after-its-end",
		Bug:  "A late renewal revives a lease that the client has returned (CL7).",
		Edits: []Edit{{
			File: "client/internal/readcache/lease.go",
			Old:  "if !l.Ended() && until",
			New:  "if until",
		}},
		Suite: []string{"leasing"},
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
		Name: "lease-kept-in-a-merge",
		Bug:  "A shard is frozen without releasing its leases, and the shard that absorbs it writes at once (CL8).",
		Edits: []Edit{{
			File: "raftstore/group/merge.go",
			Old:  "resume, err = g.releaseLeases(ctx, t);",
			New:  "err = ctx.Err();",
		}},
		Suite: []string{"lease-store"},
	},
}
