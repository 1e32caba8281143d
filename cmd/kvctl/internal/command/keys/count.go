package keys

import (
	"cmp"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

func countCommand(env *cmdenv.Env) *cobra.Command {
	var f struct {
		output.Coding
		keyspace.ReadFlags
		keyspace.RangeFlags
		position positionFlag
		snapshot snapshotFlag
		report   bool
		bytes    bool
	}
	cmd := &cobra.Command{
		Use:        "count [PREFIX]",
		SuggestFor: []string{"dbsize", "size"},
		Short:      "Count the keys with a prefix or in a range",
		Long: `Count the keys that start with PREFIX, the keys in the range from --from to --to, or all keys. The
command prints the number; -o json prints {"count": …}.

The keys are not transferred to kvctl, but the nodes examine every key that they count.

--bytes also prints their size after a tab, or as "bytes" in JSON.
` + bytesHelp + positionHelp + snapshotHelp + keyspace.LevelHelp,
		Example: `  kvctl count
  kvctl count user/
  kvctl count user/ --bytes
  kvctl count --from a --to b`,
		Args:        cmdline.AtMostOne("PREFIX"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.RangeFlags.Keys(cmd, f.Coding, args)
			if err != nil {
				return err
			}
			how, err := f.ReadFlags.Options(cmd)
			if err != nil {
				return err
			}
			opts, err := f.position.options(cmd)
			if err := cmp.Or(f.snapshot.check(cmd), err, cmdline.Exclusive(cmd, "bytes", "position")); err != nil {
				return err
			}
			opts = append(opts, how.Scan()...)
			return f.snapshot.withReader(cmd.Context(), env, func(c rangeReader) error {
				var report client.ScanReport
				var total size
				if opts = append(opts, client.WithReport(&report)); f.bytes {
					err = measure(cmd.Context(), c, keys, "", "", opts, func(_ string, s size) { total.add(s) })
				} else {
					total.keys, err = c.Count(cmd.Context(), keys, opts...)
				}
				if err != nil {
					return keyspace.SuggestRestart(err)
				}
				if f.report {
					keyspace.PrintReport(env.Out, report)
				}
				if total.keys == 0 {
					keyspace.NotePattern(env.Out, f.Coding, args, "omit PREFIX to select all keys")
				}
				if f.bytes {
					return env.Out.Result(output.Object{{"count", total.keys}, {"bytes", total.bytes}}, output.Fields(total.keys, total.bytes))
				}
				return printNumber(env.Out, "count", total.keys)
			})
		},
	}
	f.Coding.Register(cmd)
	f.RangeFlags.Register(cmd)
	f.ReadFlags.Register(cmd)
	f.position.register(cmd)
	f.snapshot.register(cmd)
	cmd.Flags().BoolVar(&f.report, "report", false, "print scan statistics and a token to standard error")
	cmd.Flags().BoolVar(&f.bytes, "bytes", false, "also print the size of the keys and their contents")
	return cmd
}

func printNumber(out *output.Printer, name string, n uint64) error {
	return out.Result(output.Object{{name, n}}, strconv.FormatUint(n, 10))
}
