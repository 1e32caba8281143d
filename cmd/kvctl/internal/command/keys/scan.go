package keys

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

// orders are the names that --order takes.
var orders = []string{"key", "slot"}

type scanFlags struct {
	output.Coding
	keyspace.ReadFlags
	keyspace.RangeFlags
	position                  positionFlag
	snapshot                  snapshotFlag
	after                     string
	keysOnly, reverse, report bool
	partial                   bool
	formulas                  formulaFlags
	limit                     int
	order                     string
}

func scanCommand(env *cmdenv.Env) *cobra.Command {
	var f scanFlags
	cmd := &cobra.Command{
		Use:        "scan [PREFIX]",
		SuggestFor: []string{"keys", "list", "range"},
		Short:      "Read the keys with a prefix or in a range",
		Long: `Read the keys that start with PREFIX, the keys in the range from --from to --to, or all keys.

The command prints one line per key: the key, a tab and the value. Keys and values that are not
printable text are quoted as Go strings ("a\x00b"), even in a pipe, so that each key takes exactly
one line. The other output formats are:

  -o raw     the same lines without quoting
  -o csv     a header and the columns key, value, version and expires; add --base64 or --hex for
             binary data
  -o ndjson  one object per line with key (or key_base64), value (or value_base64), version and,
             if the key has a TTL, expires
  -o json    one array of those objects, which is left unclosed if the scan fails

A Redis collection has its type and number of elements in place of a value; in JSON, these are
collection and elements. With -o raw or -o csv, it ends the scan unless --keys-only is given.

A spreadsheet evaluates a cell that starts with =, +, - or @ and is not a number, so -o csv stops at
such a cell with exit code 4. --spreadsheet prefixes these cells with ' to make them text. --exact
writes them unchanged, for other programs and for kvctl import.

--order key, the default, sorts keys bytewise. --order slot reads one shard after another, which is
cheaper for many keys, and sorts by key within each slot. A PREFIX with a complete hash tag, such as
{user17}, needs only one seek in one shard. To see one level of a hierarchy, use kvctl ls.

To get the next page in any order, repeat the command with --after and the last key as it was
printed. Each page shows its own moment, unless you add --position. To watch from the first page's
token afterward, read the later pages at the default level or with that token as --token.

--timeout limits how long the scan may go without progress, not its total duration. --report prints
statistics to standard error, along with a token from which kvctl watch shows every change that the
scan does not include.

` + positionHelp + snapshotHelp + keyspace.PartialHelp + "\n" + keyspace.LevelHelp,
		Example: `  kvctl scan user/
  kvctl scan user/ --keys-only --limit 10 --reverse
  kvctl scan user/ --limit 100 --after "$LAST"          # the next page
  kvctl scan user/ --piecewise                          # never delays writers
  kvctl scan --from a --to b -o csv > keys.csv
  kvctl scan '{user17}' -o ndjson | jq -c '{key, value}'
  kvctl scan --hex 00ff`,
		Args:        cmdline.AtMostOne("PREFIX"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ListOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, opts, err := f.parse(cmd, args, env.Out.Format)
			if err != nil {
				return err
			}
			var report client.ScanReport
			found, err := scan(cmd.Context(), env, f, keys, f.withReport(opts, &report))
			if err != nil {
				return keyspace.SuggestPartial(cmd.Context(), env, err)
			}
			if !found {
				keyspace.NotePattern(env.Out, f.Coding, args, "omit PREFIX to select all keys")
			}
			if f.report {
				keyspace.PrintReport(env.Out, report)
			}
			return nil
		},
	}
	f.Coding.Register(cmd)
	f.RangeFlags.Register(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.keysOnly, "keys-only", false, "read only the keys, not their values")
	flags.StringVar(&f.after, "after", "", "start after this key in the order of the scan; it does not have to exist")
	cmdline.RefuseEmpty(flags, "after", "omit --after for the first page")
	flags.IntVar(&f.limit, "limit", 0, "stop after this many keys")
	flags.BoolVar(&f.reverse, "reverse", false, "scan in descending order")
	flags.StringVar(&f.order, "order", "key", "sort order: key, or slot to read one shard after another, which is cheaper")
	flags.BoolVar(&f.report, "report", false, "print scan statistics and a token to standard error")
	flags.BoolVar(&f.partial, "partial", false, keyspace.PartialUsage)
	f.formulas.register(cmd)
	f.ReadFlags.Register(cmd)
	f.position.register(cmd)
	f.snapshot.register(cmd)
	cmdline.Complete(cmd, "order", orders)
	return cmd
}

// withReport asks for a report only if it is printed. Its token makes the nodes check the keys beyond the
// limit too, and keep a snapshot of them.
func (f *scanFlags) withReport(opts []client.ScanOption, report *client.ScanReport) []client.ScanOption {
	if !f.report {
		return opts
	}
	return append(opts, client.WithReport(report))
}

// scan prints the keys that are chosen, and their values.
func scan(ctx context.Context, env *cmdenv.Env, f scanFlags, keys client.Keys, opts []client.ScanOption) (found bool, err error) {
	out, err := newItems(env.Out, f.Coding, f.keysOnly)
	if err != nil {
		return false, err
	}
	out.formulas = f.formulas
	err = f.snapshot.withReader(ctx, env, func(c rangeReader) error {
		for item, err := range keyspace.ScanItems(ctx, env.Out, c, keys, f.partial, append(opts, client.AnyType())...) {
			if err == nil {
				found, err = true, out.item(item)
			}
			if err != nil {
				return out.end(err)
			}
		}
		return out.end(nil)
	})
	noteCSV(env.Out, out)
	return found, keyspace.SuggestRestart(err)
}

// noteCSV warns about cells that other programs would misread.
func noteCSV(printer *output.Printer, out *items) {
	if out.noText != "" {
		printer.Note("the CSV is not valid UTF-8: the key %q or its value is binary; use --base64 or --hex to encode all keys and values", out.noText)
	}
}

func (f *scanFlags) parse(cmd *cobra.Command, args []string, output string) (keys client.Keys, opts []client.ScanOption, err error) {
	if keys, err = f.RangeFlags.Keys(cmd, f.Coding, args); err != nil {
		return keys, nil, err
	}
	opts, err = f.scanOptions(cmd, output)
	// Other consistency levels must not depend on the leaders, and --partial expects some to be missing.
	if f.limit == 0 && !f.keysOnly && !f.partial && f.NeedsLeaders() && !f.snapshot.given() {
		opts = append(opts, client.Parallel())
	}
	return keys, opts, err
}

// scanOptions translates the flags that do not select keys.
func (f *scanFlags) scanOptions(cmd *cobra.Command, output string) (opts []client.ScanOption, err error) {
	if err := f.snapshot.check(cmd); err != nil {
		return nil, err
	}
	after, err := f.afterKey(output)
	if err != nil {
		return nil, err
	}
	how, err := f.ReadFlags.Options(cmd)
	if err != nil {
		return nil, err
	}
	if opts, err = f.position.options(cmd); err != nil {
		return nil, err
	}
	opts = append(opts, how.Scan()...)
	opts = append(opts, client.StartAfter(after))
	if cmdline.Given(cmd, "limit") {
		if f.limit < 1 {
			return nil, exit.Usagef("", "--limit: %d is not positive", f.limit)
		}
		opts = append(opts, client.Limit(f.limit))
	}
	switch f.order {
	case "key":
	case "slot":
		opts = append(opts, client.BySlot())
	default:
		return nil, exit.Usagef("", "--order: %q is not key or slot", f.order)
	}
	if err := f.formulas.check(cmd, output); err != nil {
		return nil, err
	}
	if f.reverse {
		opts = append(opts, client.Reverse())
	}
	if f.keysOnly {
		opts = append(opts, client.KeysOnly())
	}
	return opts, nil
}

// afterKey returns the key that --after names. A table quotes some keys, and the next page must
// start after the key itself, not after its quoted form.
func (f *scanFlags) afterKey(output string) (string, error) {
	if key, err := strconv.Unquote(f.after); err == nil && output == "table" && f.Printable(key) == f.after {
		return key, nil
	}
	return f.Decode("--after", f.after)
}
