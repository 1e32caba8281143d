package keys

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

func lsCommand(env *cmdenv.Env) *cobra.Command {
	f := scanFlags{keysOnly: true, order: "key"}
	var separator string
	var withBytes bool
	cmd := &cobra.Command{
		Use:        "ls [PREFIX]",
		SuggestFor: []string{"dir", "list"},
		Short:      "List the keys and folders directly below a prefix",
		Long: `List one level of the keys that start with PREFIX, like a directory. Keys that contain the separator
after PREFIX are grouped into a folder, which is printed once and ends with the separator. PREFIX is
literal, so end it with the separator to look inside a folder. Without PREFIX, the command lists the
top level.

The command prints one full name per line in bytewise order, quoted as by kvctl scan. It reads no
values. The other output formats are:

  -o raw     the same lines without quoting
  -o csv     a header and the columns key, is_prefix, version, expires and ephemeral; see kvctl scan
             for --spreadsheet and --exact
  -o ndjson  one object per line with key (or key_base64) and either "is_prefix": true for a
             folder, or version and, where they apply, expires and ephemeral
  -o json    one array of those objects, which is left unclosed if the listing fails

To get the next page, repeat the command with --after and the last name as it was printed. The nodes
skip over the keys inside a folder, so their number does not matter.

--bytes prints each name with its number of keys and its size, separated by tabs. CSV and JSON then
have the fields key, is_prefix, count and bytes.
` + bytesHelp + positionHelp + snapshotHelp + keyspace.LevelHelp,
		Example: `  kvctl ls
  kvctl ls config/
  kvctl ls user: --separator :
  kvctl ls --bytes                              # what fills the disks
  kvctl ls logs/ --limit 100 --after "$LAST"    # the next page`,
		Args:        cmdline.AtMostOne("PREFIX"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ListOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix, err := f.Decode("PREFIX", strings.Join(args, ""))
			if err == nil && cmdline.Given(cmd, "separator") {
				separator, err = f.Decode("--separator", separator)
			}
			if err != nil {
				return err
			}
			opts, err := f.scanOptions(cmd, env.Out.Format)
			if err == nil {
				err = cmp.Or(f.checkAfter(prefix, env.Out.Format), cmdline.Exclusive(cmd, "bytes", "position"))
			}
			if err != nil {
				return err
			}
			var report client.ScanReport
			list := ls
			if withBytes {
				list = lsWithSizes
			}
			found, err := list(cmd, env, f, prefix, separator, f.withReport(opts, &report))
			if err != nil {
				return keyspace.SuggestRestart(err)
			}
			if !found {
				keyspace.NotePattern(env.Out, f.Coding, args, "omit PREFIX to list the top level")
			}
			if f.report {
				keyspace.PrintReport(env.Out, report)
			}
			return nil
		},
	}
	f.Coding.Register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&separator, "separator", "/", "the text that ends the name of a folder")
	cmdline.RefuseEmpty(flags, "separator", "kvctl scan --keys-only lists keys without grouping them")
	flags.StringVar(&f.after, "after", "", "start after the key or folder with this full name; it does not have to exist")
	cmdline.RefuseEmpty(flags, "after", "omit --after for the first page")
	flags.IntVar(&f.limit, "limit", 0, "stop after this many keys and folders")
	flags.BoolVar(&withBytes, "bytes", false, "also print the number of keys and the size of each entry")
	flags.BoolVar(&f.reverse, "reverse", false, "list in descending order")
	flags.BoolVar(&f.report, "report", false, "print scan statistics and a token to standard error")
	f.formulas.register(cmd)
	f.ReadFlags.Register(cmd)
	f.position.register(cmd)
	f.snapshot.register(cmd)
	return cmd
}

// checkAfter refuses a name that is relative to the prefix. It would sort before or after all
// entries, so a loop over pages would repeat the first one forever or miss the others.
func (f *scanFlags) checkAfter(prefix, output string) error {
	after, err := f.afterKey(output)
	if err != nil || after == "" || strings.HasPrefix(after, prefix) {
		return err
	}
	return exit.Usagef(fmt.Sprintf("--after takes a full name; did you mean %q?", f.Encode(prefix+after)),
		"--after: %q does not start with PREFIX %q", f.Encode(after), f.Encode(prefix))
}

// ls prints the entries of a listing.
func ls(cmd *cobra.Command, env *cmdenv.Env, f scanFlags, prefix, separator string, opts []client.ScanOption) (found bool, err error) {
	ctx, out := cmd.Context(), &items{lines: newLines(env.Out, f.Coding), keysOnly: true, formulas: f.formulas}
	if out.output == "csv" {
		if err := out.row(out.Name("key"), "is_prefix", "version", "expires", "ephemeral"); err != nil {
			return false, err
		}
	}
	defer noteCSV(env.Out, out)
	err = f.snapshot.withReader(ctx, env, func(c rangeReader) error {
		for entry, err := range c.List(ctx, prefix, separator, opts...) {
			if err == nil {
				found, err = true, out.entry(entry)
			}
			if err != nil {
				return out.end(err)
			}
		}
		return out.end(nil)
	})
	return found, err
}

func (i *items) entry(e client.Entry) error {
	switch {
	case i.output == "csv":
		cells, err := i.csvCells(e.Item)
		if err != nil {
			return err
		}
		if e.IsPrefix {
			return i.row(cells.key, "true", "", "", "")
		}
		return i.row(cells.key, "false", cells.version, cells.expires, strconv.FormatBool(e.Ephemeral))
	case e.IsPrefix && (i.output == "json" || i.output == "ndjson"):
		return i.object(output.Object{i.Field("key", e.Key), {"is_prefix", true}})
	}
	return i.item(e.Item)
}
