package keys

import (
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
		consistent consistentFlags
		report     bool
	}
	cmd := &cobra.Command{
		Use:        "count [PREFIX]",
		SuggestFor: []string{"dbsize", "size"},
		Short:      "Count the keys with a prefix or in a range",
		Long: `Count the keys that start with PREFIX, the keys in the range from --from to --to, or all keys. The
command prints the number; -o json prints {"count": …}.

The keys are not transferred to kvctl, but the nodes examine every key that they count. Each shard
is counted from a snapshot of its own.

` + consistentHelp + keyspace.LevelHelp,
		Example: `  kvctl count
  kvctl count user/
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
			opts, err := f.consistent.options(cmd)
			if err != nil {
				return err
			}
			opts = append(opts, how.Scan()...)
			return env.WithStream(cmd.Context(), func(c *client.Client) error {
				var report client.ScanReport
				count, err := c.Count(cmd.Context(), keys, append(opts, client.WithReport(&report))...)
				if err != nil {
					return suggestRestart(err)
				}
				if f.report {
					keyspace.PrintReport(env.Out, report)
				}
				if count == 0 {
					keyspace.NotePattern(env.Out, f.Coding, args, "omit PREFIX to select all keys")
				}
				return printNumber(env.Out, "count", count)
			})
		},
	}
	f.Coding.Register(cmd)
	f.RangeFlags.Register(cmd)
	f.ReadFlags.Register(cmd)
	f.consistent.register(cmd)
	cmd.Flags().BoolVar(&f.report, "report", false, "print scan statistics and a token to standard error")
	return cmd
}

func printNumber(out *output.Printer, name string, n uint64) error {
	return out.Result(output.Object{{name, n}}, strconv.FormatUint(n, 10))
}
