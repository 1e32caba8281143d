package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/ndjson"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/pacing"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/textinput"
	"github.com/ringfort/ringfort/internal/database"
)

// notedFirst is how many lines that are passed over are shown, and how many that failed.
const notedFirst = 20

const (
	// scaledShards is for how many shards the default of --concurrency grows.
	scaledShards = 32
	// largeExport is the size from which an export is not written in the order of its lines.
	largeExport = 4 << 20
)

type importFlags struct {
	scales, yields                             bool // --concurrency or --rate was not given
	database                                   cmdline.DatabaseFlag
	verifyOnly, skipBad, keepGoing, allowEmpty bool
	ifAbsent, allowPartial, allowEmptyValues   bool
	resumeTTLs, overwrite                      bool
	concurrency                                int
	inFlight                                   int64
	rate                                       float64
	acks, encoding, escapes                    string
}

// ImportCommand returns kvctl import.
func ImportCommand(env *cmdenv.Env) *cobra.Command {
	var f importFlags
	cmd := &cobra.Command{
		Use:        "import FILE|-",
		SuggestFor: []string{"load"},
		Short:      "Import records from a file, or verify an import",
		Long: `Import records from a file, or from standard input if FILE is -.

The output of kvctl export is read back byte for byte. Each record is a JSON object with "key" and
"value" ("key_base64" and "value_base64" for binary data). It may also have a TTL in milliseconds,
"ttl_ms", an expiration time, "expires", and a database, "db". Records may span several lines, be
elements of a JSON array, or be rows of a CSV or TSV file whose header names these fields. See
docs/develop/import.md for collections, and for dumps of Consul, etcd and Redis.

Exported keys keep their expiration times, and those that have expired by the cluster's time are
skipped. With --resume-ttls, each key instead gets the TTL that it had left when it was exported.

The input may be compressed with gzip or zstd. It is UTF-8, or UTF-16 with a byte order mark; use
--encoding for other encodings, such as windows-1252. A truncated file from kvctl export --file is
rejected before anything is written, unless --skip-bad is given. On standard input, truncation is
detected only after the preceding records are written.

A file from kvctl export --file is a copy of the past, so it replaces nothing. Absent keys are
written, equal ones are counted as existing, and a key with different contents ends the import with
exit code 4. --if-absent skips such keys, and --overwrite replaces all keys, even equal ones. An etcd
namespace counts as one such key in any input. Other records are puts, which replace existing keys.

Records are written concurrently, but writes to the same key stay in order, so the last record wins.
--if-absent writes only keys that do not exist, so the first record wins and the others are counted
as existing. Without --rate, the import slows down while other clients use the cluster.

Each record is retried for up to ` + cmdenv.FailoverTimeout.String() + ` (or --timeout), so elections and node restarts do not stop the
import. The import stops at the first invalid line, and at the first write that fails or has an
unknown outcome. --skip-bad continues after invalid lines and --keep-going after such writes; each
prints the first 20 problems and counts all of them. The import also fails if most lines are
invalid, or if the input has no records and --allow-empty is not given.

A partial export, or a limited or filtered etcd dump, needs --allow-partial. An etcd dump without any
values, such as one made with --keys-only, needs --allow-empty-values.

The final counts are printed to standard error. -o json prints them to standard output: records,
acknowledged, failed, in_doubt, bad_lines, bytes, seconds, records_per_second and, if there are any,
existing and expired.

--verify-only writes nothing. It reads every key and compares its value with the key's last record;
TTLs are not compared. The exit code is 9 if any key is missing or different. -o json prints
records, keys, equal, missing, different, unreadable, bad_lines, seconds, keys_per_second,
examples and, if there are any, expired.

--acks FILE appends a line to FILE as soon as a record is acknowledged. After a crash of kvctl or
the cluster, --verify-only --acks FILE checks exactly those records. It also accepts the value of a
later record for the same key, which may have been written without being acknowledged.`,
		Example: `  kvctl import all.ndjson.gz
  kvctl import prices.csv --encoding windows-1252
  kvctl export --context old --file all.ndjson && kvctl import all.ndjson --context new
  kvctl import --verify-only all.ndjson.gz`,
		Args:              cmdline.Arguments("FILE"),
		ValidArgsFunction: cmdline.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmdline.Exclusive(cmd, "if-absent", "verify-only"); err != nil {
				return err
			}
			for _, other := range []string{"if-absent", "verify-only"} {
				if err := cmdline.Exclusive(cmd, "overwrite", other); err != nil {
					return err
				}
			}
			if err := f.validate(); err != nil {
				return err
			}
			f.scales, f.yields = !cmd.Flags().Changed("concurrency") && !f.verifyOnly, !cmd.Flags().Changed("rate")
			return runImport(cmd.Context(), env, f, args[0])
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.verifyOnly, "verify-only", false, "compare the input with the cluster instead of writing it")
	flags.IntVar(&f.concurrency, "concurrency", 256, "maximum number of operations in flight; for writes, the default applies per shard")
	flags.Int64Var(&f.inFlight, "in-flight-bytes", 16<<20, "maximum `size` of the keys and values in flight, such as 64MiB")
	cmdline.AcceptSize(flags, "in-flight-bytes")
	flags.Float64Var(&f.rate, "rate", 0, "maximum operations per second, instead of yielding to clients; 0 is unlimited")
	flags.BoolVar(&f.skipBad, "skip-bad", false, "skip and count lines that are not valid records")
	flags.BoolVar(&f.keepGoing, "keep-going", false, "continue after a failed operation")
	flags.BoolVar(&f.allowEmpty, "allow-empty", false, "accept input that has no records")
	flags.BoolVar(&f.ifAbsent, "if-absent", false, "leave existing keys unchanged")
	flags.BoolVar(&f.overwrite, "overwrite", false, "let an export replace existing keys and namespaces with its older contents")
	flags.BoolVar(&f.allowPartial, "allow-partial", false, "accept a partial export, or an etcd dump made with --limit or a filter by revision")
	flags.BoolVar(&f.allowEmptyValues, "allow-empty-values", false, "accept an etcd dump in which every value is empty")
	flags.BoolVar(&f.resumeTTLs, "resume-ttls", false, "give each key the TTL that it had left when it was exported, even if it has expired since")
	flags.Var(&f.database, "database", "database `number` to import into; a record whose \"db\" differs is invalid")
	textinput.RegisterEncoding(cmd, &f.encoding)
	flags.StringVar(&f.escapes, "escapes", "", "what a backslash means in a table: postgres for the text format of PostgreSQL's COPY, or none")
	cmdline.Complete(cmd, "escapes", []string{string(ndjson.PostgresEscapes), string(ndjson.NoEscapes)})
	flags.StringVar(&f.acks, "acks", "", "file to append acknowledged records to; with --verify-only, check only those records")
	return cmd
}

func (f importFlags) validate() error {
	var problems []error
	if f.concurrency < 1 || f.concurrency > 100_000 {
		problems = append(problems, fmt.Errorf("--concurrency: %d is not between 1 and 100000", f.concurrency))
	}
	if f.inFlight < 1 {
		problems = append(problems, fmt.Errorf("--in-flight-bytes: %d is not positive", f.inFlight))
	}
	if f.database.Number == database.All {
		problems = append(problems, errors.New("--database: records that name their database need no flag, and the others need a number"))
	}
	if e := ndjson.Escapes(f.escapes); e != "" && e != ndjson.PostgresEscapes && e != ndjson.NoEscapes {
		problems = append(problems, fmt.Errorf("--escapes: %q is neither postgres nor none", f.escapes))
	}
	if f.rate < 0 {
		problems = append(problems, fmt.Errorf("--rate: %v is negative", f.rate))
	}
	if err := errors.Join(problems...); err != nil {
		return exit.Usagef("", "%w", err)
	}
	return nil
}

func runImport(ctx context.Context, env *cmdenv.Env, f importFlags, name string) error {
	input, err := textinput.Open(ctx, env, "the records", name, f.encoding)
	if err != nil {
		return err
	}
	defer input.Close()
	opts := ndjson.Options{
		Database: f.database.Chosen(), Concurrency: f.concurrency, MaxBytes: f.inFlight, Rate: f.rate,
		SkipBad: f.skipBad, KeepGoing: f.keepGoing, Timeout: env.TimeoutOr(cmdenv.FailoverTimeout),
		AllowPartial: f.allowPartial, AllowEmptyValues: f.allowEmptyValues,
		Escapes: ndjson.Escapes(f.escapes), Decoded: input.Decoded, ResumeTTLs: f.resumeTTLs, Now: clusterTime(ctx, env),
		Notice: func(text string) { env.Out.Note("%s: %s", input.Name, text) },
	}
	skipped := noteFirst(env.Out, "further invalid lines are counted but not shown")
	opts.Skipped = func(bad *ndjson.LineError) {
		note := skipped
		if errors.Is(bad, ndjson.ErrLease) {
			note = env.Out.Note // their owners must recreate these keys, so all are named
		}
		note("%s: %v; skipped", input.Name, bad)
	}
	if f.keepGoing {
		failed := noteFirst(env.Out, "further failed records are counted but not shown")
		opts.Failed = func(bad *ndjson.RecordError) { failed("%s: %v", input.Name, bad) }
	}
	if f.scales && input.Size >= largeExport {
		opts.Sections = input.Sections()
	}
	if input.Reopenable && !f.skipBad {
		err = checkFirst(ctx, env, f, name, func(r io.Reader) (err error) {
			opts.Distinct, err = ndjson.CheckWhole(ctx, r, opts)
			return err
		})
	}
	if input.Reopenable && opts.Database != nil && err == nil {
		err = checkFirst(ctx, env, f, name, func(r io.Reader) error { return ndjson.CheckDatabase(ctx, r, opts) })
	}
	if err != nil {
		return err
	}
	c, err := env.OpenClient(ctx, database.All, client.WithUnreachableTimeout(opts.Timeout), pacing.AsBulk())
	if err != nil {
		return err
	}
	defer c.Close()
	what := "writing"
	if f.verifyOnly {
		what = "comparing"
	}
	bar := env.Out.NewBar(what, input.Size, true)
	opts.Progress = bar.Add
	to := records{restores.ClusterTarget{Client: c, Timeout: opts.Timeout}}
	if f.verifyOnly {
		return verifyImport(ctx, env.Out, f, input, to, opts, bar)
	}
	if f.scales {
		opts.Shards = to.target.Shards(ctx)
		opts.Concurrency *= min(len(opts.Shards), scaledShards)
	}
	if f.yields {
		share, stop := pacing.Start(ctx, env.Cluster, env.Out, bar)
		defer stop()
		opts.Share = share
	}
	return load(ctx, env, f, input, to, opts, bar)
}

// clusterTime returns the clock that restores use. It asks the cluster on first use, because most
// input has no expiration times.
func clusterTime(ctx context.Context, env *cmdenv.Env) func() time.Time {
	clock := backups.ClusterClock(env)
	var asked sync.Once
	return func() time.Time {
		asked.Do(func() { clock.Sync(ctx) })
		return clock.Now()
	}
}

// checkFirst reads a file once before anything of it is written or compared.
func checkFirst(ctx context.Context, env *cmdenv.Env, f importFlags, name string, check func(io.Reader) error) error {
	input, err := textinput.Open(ctx, env, "the records", name, f.encoding)
	if err != nil {
		return err
	}
	defer input.Close()
	bar := env.Out.NewBar("checking", input.Size, true)
	defer bar.Finish()
	if err := check(shownReader{input, bar}); err != nil {
		done := "written"
		if f.verifyOnly {
			done = "compared"
		}
		return textinput.UsageError(fmt.Errorf("%s: nothing was %s: %w", input.Name, done, err), "")
	}
	return nil
}

// shownReader moves a progress bar.
type shownReader struct {
	from io.Reader
	bar  *output.Bar
}

func (r shownReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.bar.Add(n)
	return n, err
}

// noteFirst notes the first lines that are worth it, and then that there are more.
func noteFirst(out *output.Printer, more string) func(format string, args ...any) {
	noted := 0
	return func(format string, args ...any) {
		if noted++; noted <= notedFirst {
			out.Note(format, args...)
		} else if noted == notedFirst+1 {
			out.Note("%s", more)
		}
	}
}

func load(ctx context.Context, env *cmdenv.Env, f importFlags, input *textinput.File, to records, opts ndjson.Options, bar *output.Bar) error {
	out := env.Out
	var unfinished sync.Map
	defer warnUnfinished(out, &unfinished)
	var deletes *deleteWatch
	keeping := sync.OnceValue(func() ndjson.Store { // most input that is not an export never needs it
		cautious := to
		cautious.target.IfAbsent = true
		deletes = watchDeletes(ctx, env, cautious)
		return unfinishedKeys{deletes, &unfinished}
	})
	var store ndjson.Store = unfinishedKeys{to, &unfinished}
	if f.ifAbsent {
		store = keeping()
	} else if !f.overwrite {
		opts.Keeping = keeping
	}
	if f.acks != "" {
		file, err := os.OpenFile(f.acks, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return exit.Usagef("", "%w", err)
		}
		defer file.Close()
		opts.Acks = ndjson.NewAcks(file)
	}
	result, err := ndjson.Load(ctx, input, store, opts)
	err = textinput.InFile(input.Name, err)
	bar.Finish()
	if out.WantsJSON() {
		if err := out.JSON(result); err != nil {
			return err
		}
	}
	out.Note("%s: %s acknowledged, %d failed, %d in doubt, %s; %s in %.1f s, %s records/s",
		english.Plural(result.Records, "record", ""), humanize.Comma(int64(result.Acknowledged)), result.Failed, result.InDoubt,
		english.Plural(result.BadLines, "bad line", ""), humanize.IBytes(uint64(result.Bytes)), result.Seconds, humanize.Comma(int64(result.PerSecond)))
	if f.ifAbsent || result.Existing > 0 {
		out.Note("existing keys left unchanged: %s", humanize.Comma(int64(result.Existing)))
	}
	if result.Expired > 0 {
		out.Note("expired records skipped: %s; --resume-ttls imports them with the TTLs that they had left", humanize.Comma(int64(result.Expired)))
	}
	if err != nil && ctx.Err() != nil && opts.Sections.Usable() {
		out.Note("a large export is not written in the order of its lines, so these counts are not a position in it; import the whole file again")
	}
	if result.InDoubt > 0 {
		return &exit.Error{Code: exit.OutcomeUnknown, Err: err, Hint: "run the import again: it is safe to write the same values twice"}
	}
	if err == nil && result.Existing > 0 && deletes.endangersSkipped(ctx, env) {
		return clusterops.ErrSkippedBesideDelete
	}
	return importError(f, input, err, result.Records, result.BadLines-result.Leased, result.Exports)
}

func verifyImport(ctx context.Context, out *output.Printer, f importFlags, input *textinput.File, from records, opts ndjson.Options, bar *output.Bar) error {
	var acked ndjson.Acked
	if f.acks != "" {
		file, err := os.Open(f.acks)
		if err != nil {
			return exit.Usagef("", "%w", err)
		}
		acked, err = ndjson.ReadAcks(file)
		file.Close()
		if err != nil {
			return exit.Usagef("pass a file that was written by kvctl import --acks", "%s: %w", f.acks, err)
		}
	}
	found, err := ndjson.Verify(ctx, input, from, acked, opts)
	err = textinput.InFile(input.Name, err)
	bar.Finish()
	if out.WantsJSON() {
		if err := out.JSON(found); err != nil {
			return err
		}
	}
	for _, p := range found.Examples {
		out.Note("line %d: %s: %s", p.Line, output.DescribeKey(p.Key), p.Problem)
	}
	out.Note("%s: %s equal, %d missing, %d different, %d unreadable, %s; %.1f s, %s keys/s",
		english.Plural(found.Keys, "key", ""), humanize.Comma(int64(found.Equal)), found.Missing, found.Different, found.Unreadable,
		english.Plural(found.BadLines, "bad line", ""), found.Seconds, humanize.Comma(int64(found.PerSecond)))
	if found.Expired > 0 {
		out.Note("expired keys not compared: %s", humanize.Comma(int64(found.Expired)))
	}
	// A line that ends the reading is told first: what is missing may be behind it.
	if found.Missing+found.Different > 0 && (f.skipBad || !textinput.IsInputError(err)) {
		return &exit.Error{Code: exit.Unhealthy, Err: errors.Join(
			fmt.Errorf("%s missing and %s a different value",
				english.Plural(found.Missing, "key is", "keys are"), english.Plural(found.Different, "has", "have")), err)}
	}
	if err == nil && acked != nil && found.Keys < len(acked) {
		return exit.Usagef("pass the file that was imported", "%s not in the input",
			english.Plural(len(acked)-found.Keys, "acknowledged key is", "acknowledged keys are"))
	}
	return importError(f, input, err, found.Records, found.BadLines-found.Leased, found.Exports)
}

func isNamespace(storedKey string) bool {
	_, is := database.NamespaceOf(storedKey)
	return is
}

// importError is what an import ends with that met no trouble in the cluster: input that
// was read to its end may still be none that was meant. badLines leaves out etcd keys with
// a lease, which are no sign of a wrong format.
func importError(f importFlags, input *textinput.File, err error, records, badLines, exports int) error {
	const forms = "the messages above say why the others were skipped; see docs/develop/import.md for the supported formats"
	failed, _ := errors.AsType[*ndjson.RecordError](err)
	switch {
	case errors.Is(err, ndjson.ErrDifferent) && isNamespace(failed.Key):
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("%s: %w", output.DescribeKey(failed.Key), err),
			Hint: "a namespace is imported only as a whole: --if-absent skips it, and --overwrite replaces all keys and namespaces of the file; " +
				"to replace only this one, remove it with kvctl namespace remove, and add --if-absent"}
	case errors.Is(err, ndjson.ErrDifferent):
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("%s: %w", output.DescribeKey(failed.Key), err),
			Hint: "add --if-absent to import only the keys that are missing, or --overwrite to replace all keys and namespaces of the export too"}
	case errors.Is(err, client.ErrTooLarge):
		return exit.Usagef("raise max-value-bytes or max-key-bytes with kvctl settings set; --keep-going imports the other records", "%w", err)
	case err != nil && records > badLines:
		return textinput.UsageError(err, "--skip-bad skips and counts invalid lines")
	case err != nil:
		return textinput.UsageError(err, "")
	case badLines > records:
		return exit.Usagef(forms, "%s: only %d of %d lines were valid records", input.Name, records, records+badLines)
	case records+exports == 0 && !f.allowEmpty:
		return exit.Usagef("pass --allow-empty to accept empty input", "%s: no records found", input.Name)
	}
	return nil
}
