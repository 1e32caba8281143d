package mutants

// permissions has the bugs in authentication and permissions.
var permissions = []Mutant{
	{
		Name: "shared-watch-never-asked-again",
		Bug:  "A watch on a shared stream continues after its permission was revoked.",
		Edits: []Edit{{
			File: "node/data/kvserver/watches.go",
			Old:  "if version == w.permissions.version {",
			New:  "if version >= w.permissions.version {",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name:  "database-permissions-shared",
		Bug:   "The permissions for database 0 apply to every database (DB5).",
		Edits: []Edit{{File: "node/auth/access/gate.go", Old: "[db].of(key)", New: "[0*db].of(key)"}},
		Suite: []string{"redis-databases"},
	},
	{
		Name:  "job-outlives-permission",
		Bug:   "A delete job whose user has lost the permission waits until it is granted again (DJ4).",
		Edits: []Edit{{File: "node/jobs/deletejob/runner.go", Old: "return failure(errNoPermission)", New: "return nil"}},
		Suite: []string{"services"},
	},
	{
		Name:  "revocation-is-not-saved-again",
		Bug:   "A node whose disk was full restarts with the users from before a revocation (AD5).",
		Edits: []Edit{{File: "node/auth/table.go", Old: "retry = time.After(identity.SaveRetry)", New: "retry = nil"}},
		Suite: []string{"critical-disks"},
	},
	{
		Name: "any-certificate-is-a-nodes",
		Bug:  "Who has a user's certificate is served as a node, and may write to logs and vote (Consul CVE-2022-40716).",
		Edits: []Edit{{
			File: "node/auth/security/guard.go",
			Old:  "\tcase who.Kind != wanted:\n",
			New:  "\tcase who.Kind == \"\":\n",
		}},
		Suite: []string{"certificates"},
	},
	{
		Name: "open-connections-stay",
		Bug:  "An authority that is taken away counts for new connections only, so whoever has a stolen key goes on for as long as the connection lasts.",
		Edits: []Edit{{
			File: "node/auth/security/reload.go",
			Old:  "if err := c.check(set); err != nil {",
			New:  "if err := c.check(set); err != nil && set == nil {",
		}},
		Suite: []string{"certificates"},
	},
	{
		Name: "first-leaf-only",
		Bug:  "A transaction is allowed if its first operation is, so whoever may read a key writes all others behind it.",
		Edits: []Edit{{
			File: "node/data/kvserver/validate.go",
			Old:  "l.GetWantPrevious()); err != nil {",
			New:  "l.GetWantPrevious()); err != nil || l != nil {",
		}},
		Suite: []string{"access"},
	},
	{
		Name: "range-by-its-first-key",
		Bug:  "A range is allowed if its first key is: an open end reads all that lies behind (etcd CVE-2026-73499 took it for one key).",
		Edits: []Edit{{
			File: "node/auth/access/prefixes.go",
			Old:  "len(to) > 0 && string(to) <= end",
			New:  "len(to) >= 0",
		}},
		Suite: []string{"access"},
	},
	{
		Name: "anybody-speaks-for-users",
		Bug:  "An operation that is passed on is believed to be the named user's, whoever passes it on.",
		Edits: []Edit{{
			File: "node/auth/access/gate.go",
			Old:  "if right == Anybody {",
			New:  "if right == Anybody || right == Nodes {",
		}},
		Suite: []string{"access"},
	},
	{
		Name: "disabled-user-logs-in",
		Bug:  "A disabled user is refused only keys, and can still connect and run scripts (A5).",
		Edits: []Edit{{
			File: "node/auth/access/gate.go",
			Old:  " && !g.locksOut(t, c)",
			New:  "",
		}},
		Suite: []string{"redis-access"},
	},
	{
		Name: "watch-never-asked-again",
		Bug:  "A watch goes on after its user has lost the right to it.",
		Edits: []Edit{{
			File: "node/data/kvserver/watch.go",
			Old:  "err != nil { // it may be gone by now",
			New:  "err != nil && !w.started {",
		}},
		Suite: []string{"kvserver"},
	},
	{
		Name:  "reflection-needs-no-user",
		Bug:   "Anybody who can connect may use reflection.",
		Edits: []Edit{{File: "node/auth/access/rights.go", Old: `"grpc.reflection.v1.ServerReflection":      Keys,`, New: `"grpc.reflection.v1.ServerReflection": Anybody,`}},
		Suite: []string{"keyspace"},
	},
	{
		Name: "lease-outlives-its-permission",
		Bug:  "Renewals do not check permissions, so a user who has lost access keeps getting hits.",
		Edits: []Edit{{
			File: "node/data/kvserver/leases.go",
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
		Name:  "bundle-keeps-keys",
		Bug:   "A debug bundle has hot keys and the keys of slow requests (MT5).",
		Edits: []Edit{{File: "cmd/kvctl/internal/bundle/redact.go", Old: "m.Clear(field)", New: "_ = field"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "notifications-outlive-a-revocation",
		Bug:   "Queued notifications are sent after the permission for their key was revoked (KN2).",
		Edits: []Edit{{File: "node/ports/resp/subscribe.go", Old: " || c.revealsKey(d)", New: ""}},
		Suite: []string{"notifications"},
	},
	{
		Name: "owners-share-results",
		Bug:  "A user who sends another's request ID gets that user's stored result.",
		Edits: []Edit{{
			File: "raftstore/state/requests.go",
			Old:  "if !c.owner.meets(r.Owner) {",
			New:  "if false {",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "idempotency-ids-from-any-caller",
		Bug:  "A gRPC caller may send the client IDs of idempotency keys, and so blocks those of all users.",
		Edits: []Edit{{
			File: "node/data/kvserver/validate.go",
			Old:  "!c.port && c.clientOf(op).ForIdempotency()",
			New:  "false",
		}},
		Suite: []string{"request-ids"},
	},
	{
		Name: "redis-group-skips-permissions",
		Bug:  "A group serves commands that their connection may not run (GC3).",
		Edits: []Edit{{
			File: "node/ports/resp/engine/job.go",
			Old:  "return j.session.executor.Permits(",
			New:  "return true || j.session.executor.Permits(",
		}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-group-ignores-revocation",
		Bug:   "A group commits the write of a token that was revoked during its read (GC3).",
		Edits: []Edit{{File: "node/ports/resp/engine/shared.go", Old: "g.declineIf((*job).forbidden)", New: ""}},
		Suite: []string{"redis"},
	},
	{
		Name: "port-forwards-unauthorized",
		Bug:  "A node that could not check a permission forwards the operation, and the leader trusts the name of its caller (X1).",
		Edits: []Edit{{
			File: "node/data/leadersearch/lane.go",
			Old:  "return kindOf(p.Last) != kverr.NotLeader",
			New:  "return p.Last == nil",
		}},
		Suite: []string{"executor"},
	},
	{
		Name: "port-scan-unauthorized",
		Bug:  "Scans run with the node's own certificate, so every user can list every key (X1).",
		Edits: []Edit{{
			File: "node/data/executor/ranges.go",
			Old:  "return e.opts.Guard.AuthorizeRange(ctx, verb, []byte(from), []byte(to))",
			New:  "_, _ = from, to\n\treturn nil",
		}},
		Suite: []string{"redis-access"},
	},
	{
		Name: "port-certificate-checked-once",
		Bug:  "An open connection keeps its user after the authority of its certificate was removed.",
		Edits: []Edit{{
			File: "node/data/executor/login.go",
			Old:  "if len(l.credentials.Certificates) == 0 {",
			New:  "if true {",
		}},
		Suite: []string{"redis-access"},
	},
	{
		Name: "snapshot-opened-unauthorized",
		Bug:  "Only the first selection of a snapshot is authorized, so a user can hold the writers of any range (X1).",
		Edits: []Edit{{
			File: "node/data/executor/snapshots.go",
			Old:  "for _, keys := range selections {",
			New:  "for _, keys := range selections[:1] {",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-get-unauthorized",
		Bug:  "A get from a snapshot runs with the node's own certificate, so a token lets every user read its keys (X1).",
		Edits: []Edit{{
			File: "node/data/executor/snapshots.go",
			Old:  "database.From(ctx).Store(key)); err != nil {",
			New:  "database.From(ctx).Store(key)); false {",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-count-unauthorized",
		Bug:  "A count from a snapshot runs with the node's own certificate (X1).",
		Edits: []Edit{{
			File: "node/data/executor/snapshots.go",
			Old:  "s.executor.enter(ctx, kvserver.VerbScan, keys)",
			New:  "s.executor.enterScan(ctx)",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name:  "pubsub-ignores-revocation",
		Bug:   "A subscriber keeps receiving after its permission was revoked.",
		Edits: []Edit{{File: "node/ports/resp/subscribe.go", Old: "c.checkDelivery(d); err != nil", New: "c.checkDelivery(d); false"}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "range-needs-no-permission",
		Bug:   "Anybody can check and hold any range.",
		Edits: []Edit{{File: "node/data/kvserver/rangechecks.go", Old: "return s.authorizeRange(database.With(ctx, database.Number(r.Database)), VerbScan, r.From, r.To)", New: "return nil"}},
		Suite: []string{"range-access"},
	},
	{
		Name:  "kept-serves-other-keys",
		Bug:   "A token reads keys that no check has covered (RG6).",
		Edits: []Edit{{File: "node/data/readsnapshots/table.go", Old: "if !e.keys.Covers(keys) {", New: "if false {"}},
		Suite: []string{"range-snapshots"},
	},
	{
		Name:  "kept-needs-no-permission",
		Bug:   "Any key can be read from a snapshot.",
		Edits: []Edit{{File: "node/data/kvserver/snapshots.go", Old: "if s.opts.Authorize != nil {", New: "if false {"}},
		Suite: []string{"range-snapshots"},
	},
	{
		Name: "rebuilt-access-is-open",
		Bug:  "A rebuilt system shard has an empty access table, which admits everybody.",
		Edits: []Edit{{
			File: "node/control/recovery/system.go",
			Old:  "registry.AccessEntry(access.GetTable())",
			New:  "registry.AccessEntry(nil)",
		}},
		Suite: []string{"recreate"},
	},
	{
		Name:  "rename-shows-its-source",
		Bug:   "A watcher sees the name of a key that it may not read.",
		Edits: []Edit{{File: "node/data/kvserver/renames.go", Old: "WithRename(nil, patch)", New: "WithRename(source, patch)"}},
		Suite: []string{"renames"},
	},
	{
		Name:  "restore-revives-users",
		Bug:   "A restore takes the users of its backup, so revoked credentials work again.",
		Edits: []Edit{{File: "cluster/backup/newestaccess.go", Old: "case s.Access != nil:", New: "case false:"}},
		Suite: []string{"shared-restores"},
	},
}
