package mutants

// portSnapshots: explicit snapshots over HTTP and with kvctl (X1, RG4, RG7, RG8).
var portSnapshots = []Mutant{
	{
		Name: "snapshot-opened-unauthorized",
		Bug:  "Only the first selection of a snapshot is authorized, so a user can hold the writers of any range (X1).",
		Edits: []Edit{{
			File: "node/executor/snapshots.go",
			Old:  "for _, keys := range selections {",
			New:  "for _, keys := range selections[:1] {",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-get-unauthorized",
		Bug:  "A get from a snapshot runs with the node's own certificate, so a token lets every user read its keys (X1).",
		Edits: []Edit{{
			File: "node/executor/snapshots.go",
			Old:  "database.From(ctx).Store(key)); err != nil {",
			New:  "database.From(ctx).Store(key)); false {",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-count-unauthorized",
		Bug:  "A count from a snapshot runs with the node's own certificate (X1).",
		Edits: []Edit{{
			File: "node/executor/snapshots.go",
			Old:  "s.executor.enter(ctx, kvserver.VerbScan, keys)",
			New:  "s.executor.enterScan(ctx)",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-charged-to-the-node",
		Bug:  "All snapshots of the HTTP port count as the node's, so one user displaces those of the others (RG4).",
		Edits: []Edit{{
			File: "node/executor/snapshots.go",
			Old:  "c.Snapshot(asCaller(ctx), selections...)",
			New:  "c.Snapshot(ctx, selections...)",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-cursor-changes-its-moment",
		Bug:  "A later page without the token, or with another one, silently shows a different moment (RG8).",
		Edits: []Edit{{
			File: "node/rangeread/scan.go",
			Old:  "case at.IsZero():",
			New:  "case true:",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-read-in-another-database",
		Bug:  "A token is accepted for a database of which the nodes have kept no snapshot (RG8).",
		Edits: []Edit{{
			File: "internal/snapshottoken/token.go",
			Old:  "if opened != db {",
			New:  "if false {",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "snapshot-token-unbounded",
		Bug:  "The HTTP port returns a token that is too long for any later request.",
		Edits: []Edit{{
			File: "node/httpapi/snapshots.go",
			Old:  "if size > maxSelectionBytes {",
			New:  "if false {",
		}},
		Suite: []string{"http-snapshots"},
	},
	{
		Name: "silent-node-changes-the-error-kind",
		Bug:  "kvctl reports a page whose node stays silent with a kind after which released scripts do not start again (RG7).",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/exit/kinds.go",
			Old:  "if told.Kind == client.ErrUnavailable && errors.Is(told.Err, client.ErrChanged) {",
			New:  "if false {",
		}},
		Suite: []string{"kvctl-snapshots"},
	},
}
