package transfer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

type exportFlags struct {
	output.Coding
	keyspace.ReadFlags
	keyspace.RangeFlags
	database cmdline.DatabaseFlag
	// implied says that all databases are selected only because nothing else is.
	implied         bool
	report, partial bool
	allowReplaced   bool
	file            string
}

// ExportCommand returns kvctl export.
func ExportCommand(env *cmdenv.Env) *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:        "export [PREFIX]",
		SuggestFor: []string{"dump", "backup"},
		Short:      "Export keys and values as NDJSON",
		Long: `Export the keys that start with PREFIX, the keys in the range from --from to --to, or all keys. The
output is NDJSON that kvctl import reads back byte for byte, with one {"key": …, "value": …} line
per key. Binary data is written as "key_base64" and "value_base64". A key with a TTL has its
expiration time in "expires", and the remaining milliseconds in "ttl_ms". Ephemeral keys are left
out, because an import would make them permanent.

Without PREFIX, --from, --to or --database, all databases and etcd namespaces are exported, and you
need permission to read them all. Namespaces need the backup permission; --database all leaves them
out if you lack it. Keys outside database 0 have the field "db". A collection takes one line for
each page of its elements; see docs/develop/import.md.

--file writes a file atomically: the file appears, or replaces an existing one, only when it is
complete and synced to disk. Only its owner can read a new file. Names that end in .gz or .zst are
compressed. The first line records when and what was exported. The last line holds the record count,
so that kvctl import detects a truncated file.

Without --file, the records go to standard output. If the export is incomplete, the exit code is not
0, and output to a pipe or file ends with a line that starts with {"export ended early": and that
kvctl import rejects.

Records are ordered by slot and then by key, so two exports of the same data have the same records
regardless of which nodes store them. --report prints a token from which kvctl watch shows every
change that the export does not include. Counts are printed to standard error.

The export shows one moment, with the TTLs of that moment. If it loses that moment, for example
because a node crashes, and its remaining keys have changed, the exit code is 4 or 14. It needs
permission to read the keys, or the backup permission.

` + keyspace.PartialHelp + `
A partial export is kept even with --file, which must then name a new file. Its last line lists the
missing slots, and kvctl import accepts it only with --allow-partial. With --level any, the command
warns about each shard that has no leader and whose replicas have not applied all of their log.

` + keyspace.LevelHelp,
		Example: `  kvctl export --file all.ndjson.gz
  kvctl export --file users.ndjson user/
  kvctl export --piecewise --file events.ndjson event/
  kvctl export --partial --level any --file rescued.ndjson
  kvctl export user/ | jq -r .key
  kvctl export --context old --file all.ndjson && kvctl import all.ndjson --context new`,
		Args:        cmdline.AtMostOne("PREFIX"),
		Annotations: map[string]string{cmdline.Outputs: "ndjson"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := keyspace.RefuseLess(cmd, "allow-replaced"); err != nil {
				return err
			}
			keys, err := f.RangeFlags.Keys(cmd, f.Coding, args)
			if err != nil {
				return err
			}
			how, err := f.ReadFlags.Options(cmd)
			if err != nil {
				return err
			}
			bounded := len(f.described(args)) > 0
			if f.implied = !bounded && !f.database.Given; f.implied {
				f.database.Number = database.All
			} else if bounded && f.database.Number == database.All {
				return exit.Usagef("export each database separately", "--database all cannot be combined with PREFIX, --from or --to")
			}
			return keyspace.SuggestPartial(cmd.Context(), env, export(cmd.Context(), env, f, args, keys, how))
		},
	}
	cmd.Flags().StringVar(&f.file, "file", "", "write to this file atomically; names that end in .gz or .zst are compressed")
	cmdline.RefuseEmpty(cmd.Flags(), "file", "omit --file to write to standard output")
	cmd.Flags().BoolVar(&f.Hex, "hex", false, "PREFIX, --from and --to are hexadecimal")
	cmd.Flags().BoolVar(&f.Base64, "base64", false, "PREFIX, --from and --to are base64")
	cmd.Flags().BoolVar(&f.allowReplaced, "allow-replaced", false, "export a cluster that its standby has replaced; needs the backup permission")
	cmd.Flags().BoolVar(&f.partial, "partial", false, keyspace.PartialUsage)
	cmd.Flags().Var(&f.database, "database", "export only this database `number`; the default is all, or 0 with PREFIX, --from or --to")
	f.RangeFlags.Register(cmd)
	f.ReadFlags.Register(cmd)
	cmd.Flags().BoolVar(&f.report, "report", false, "print scan statistics and a token to standard error")
	return cmd
}

func export(ctx context.Context, env *cmdenv.Env, f exportFlags, args []string, keys client.Keys, how keyspace.ReadOptions) error {
	var to output.Export = output.NewExportStream(ctx, env.Out)
	if f.file != "" {
		if info, err := os.Stat(f.file); f.partial && err == nil && info.Size() > 0 {
			return &exit.Error{Code: exit.Conflict, Hint: "choose another name: the file may hold the last copy of the lost keys",
				Err: fmt.Errorf("%s exists, and --partial does not replace a file", f.file)}
		}
		file, err := output.CreateExportFile(f.file, env.Cluster.Target.ClusterID, f.described(args))
		if err != nil {
			return err
		}
		to = file
	}
	began := time.Now()
	x := &exporter{env: env, flags: f, to: to}
	err := x.read(ctx, args, keys, how)
	err = to.End(x.records, err)
	if err == nil && x.records == 0 && x.ephemeral == 0 && len(args) > 0 {
		noteNoExport(env.Out, f, args[0])
	}
	if f.Level == "any" && (err == nil || output.IsPartial(err)) {
		warnUnapplied(ctx, env, f.partial)
	}
	env.Out.Note("%s records, %s in %.1f s", humanize.Comma(int64(x.records)), humanize.IBytes(uint64(x.size)), time.Since(began).Seconds())
	keyspace.NoteEphemeral(env.Out, "the export", x.ephemeral)
	if err == nil && f.report {
		x.report()
	}
	return err
}

// exporter is an export in progress.
type exporter struct {
	env   *cmdenv.Env
	flags exportFlags
	to    output.Export

	records         int
	size, ephemeral int64
	report          func() // prints what --report asks for
}

// read exports the keys with a scan. Only if the cluster refuses that does it take the cut of a backup, which
// pauses all commits, exists once at a time, and does not outlast the restart of a node.
func (x *exporter) read(ctx context.Context, args []string, keys client.Keys, how keyspace.ReadOptions) error {
	err := x.scan(ctx, keys, how.Scan(), how.IsPiecewise())
	refused := errors.Is(err, client.ErrDenied) || errors.Is(err, client.ErrWrongCluster)
	if !refused || x.hasBegun() || how.IsPiecewise() || x.flags.partial {
		return x.explain(err)
	}
	cutErr := x.readCut(ctx, args)
	switch {
	case cutErr == nil || x.hasBegun():
		return cutErr
	case errors.Is(cutErr, kverr.Denied) && !x.flags.allowReplaced:
		return x.explain(err)
	}
	return cutErr
}

func (x *exporter) hasBegun() bool { return x.records > 0 || x.ephemeral > 0 }

func (x *exporter) scan(ctx context.Context, keys client.Keys, opts []client.ScanOption, piecewise bool) error {
	env, f := x.env, &x.flags
	var report client.ScanReport
	x.report = func() { keyspace.PrintReport(env.Out, report) }
	return env.WithDatabase(ctx, f.database.Number, func(c *client.Client) error {
		if f.implied {
			if err := x.checkNamespaces(ctx, c, opts); err != nil {
				return err
			}
		}
		items := keyspace.ScanItems(ctx, env.Out, c, keys, f.partial, append(opts, collectionclient.WithElements(), client.WithReport(&report))...)
		lifetimes, moment := keyspace.Lifetimes{Client: c}, time.Now()
		return x.write(withoutEphemeral(items, &x.ephemeral), func(item client.Item) time.Duration {
			if piecewise || f.partial {
				moment = time.Now()
			}
			return max(time.Millisecond, lifetimes.Left(ctx, item, moment))
		})
	})
}

// checkNamespaces fails if the cluster has a namespace that a scan of all keys would hide from the user.
// Nodes refuse a scan of only the namespaces in that case.
func (x *exporter) checkNamespaces(ctx context.Context, c *client.Client, opts []client.ScanOption) error {
	opts = append(slices.Clone(opts), client.Piecewise(), client.KeysOnly(), client.Limit(1))
	if x.flags.partial {
		opts = append(opts, client.SkipUnavailable(func(shardmap.Arc, error) {})) // the export reports them
	}
	for _, err := range c.Scan(ctx, client.Prefix(database.Namespaces.Prefix(nil)), opts...) {
		if err != nil {
			return err
		}
	}
	return nil
}

// explain adds a hint to the error of a scan.
func (x *exporter) explain(err error) error {
	if x.flags.implied && x.records == 0 && errors.Is(err, client.ErrDenied) {
		return &exit.Error{Code: exit.Unauthenticated, Err: fmt.Errorf("export all databases: %w", err),
			Hint: "pass --database 0 or a PREFIX to export only keys that you may read; --database all leaves out only the etcd namespaces"}
	}
	return keyspace.SuggestRestart(err)
}

func (x *exporter) write(items iter.Seq2[client.Item, error], left func(client.Item) time.Duration) (err error) {
	bar := &output.Bar{}
	if x.flags.file != "" || !output.IsTerminal(x.env.Out.Stdout) { // where the records are seen to go by
		bar = x.env.Out.NewBar("reading", -1, true)
	}
	defer bar.Finish()
	lines := exportLines{db: x.flags.database.Number, left: left, progress: bar.Add, torn: x.torn}
	x.records, x.size, err = lines.write(x.to, items)
	return err
}

func (x *exporter) torn(err error) error {
	if x.flags.partial {
		x.env.Out.Note("warning: %v", err)
		return nil
	}
	const hint = "retry; if a restore or import of the key was interrupted, first repeat that or delete the key, or use --partial"
	return &exit.Error{Code: exit.Conflict, Err: err, Hint: hint}
}

// withoutEphemeral drops the ephemeral keys from a scan and counts them.
func withoutEphemeral(items iter.Seq2[client.Item, error], dropped *int64) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		for item, err := range items {
			if item.Ephemeral {
				*dropped++
			} else if !yield(item, err) {
				return
			}
		}
	}
}

// described is the choice of keys as the first line of a file has it.
func (f exportFlags) described(args []string) (o output.Object) {
	texts := []output.Member{{"from", f.From}, {"to", f.To}}
	if len(args) > 0 {
		texts = []output.Member{{"prefix", args[0]}}
	}
	for _, m := range texts {
		if raw, err := f.Decode(m.Name, m.Value.(string)); err == nil && raw != "" {
			o = append(o, output.Coding{}.Field(m.Name, raw))
		}
	}
	return o
}

// noteNoExport is for an export whose PREFIX no key has: it may have been meant as the
// file to write.
func noteNoExport(out *output.Printer, f exportFlags, prefix string) {
	switch {
	case f.file == "" && filepath.Ext(prefix) != "":
		out.Note("no key starts with %q; to write to a file, run: kvctl export --file %s", prefix, output.ShellQuote(prefix))
	case strings.Contains(prefix, "*"):
		keyspace.NotePattern(out, f.Coding, []string{prefix}, "omit PREFIX to select all keys")
	default:
		out.Note("no key starts with %q; omit PREFIX to select all keys, and use --file to write to a file", prefix)
	}
}
