package cli

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
)

func countCommand(env *Env) *cobra.Command {
	var f struct {
		coding
		readFlags
		rangeFlags
		report bool
	}
	cmd := &cobra.Command{
		Use:        "count [PREFIX]",
		SuggestFor: []string{"dbsize", "size"},
		Short:      "Count the keys with a prefix or in a range",
		Long: `Count the keys that start with PREFIX, the keys in the range from --from to --to, or all keys. The
command prints the number; -o json prints {"count": …}.

The keys are not transferred to kvctl, but the nodes examine every key that they count. Each shard
is counted from one consistent snapshot.

` + levelHelp,
		Example: `  kvctl count
  kvctl count user/
  kvctl count --from a --to b`,
		Args:        atMostOne("PREFIX"),
		Annotations: map[string]string{outputs: objectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.rangeFlags.keys(cmd, f.coding, args)
			if err != nil {
				return err
			}
			how, err := f.readFlags.options(cmd)
			if err != nil {
				return err
			}
			return env.withStream(cmd.Context(), func(c *client.Client) error {
				var report client.ScanReport
				count, err := c.Count(cmd.Context(), keys, append(how.scan(), client.WithReport(&report))...)
				if err != nil {
					return err
				}
				if f.report {
					printReport(env.out, report)
				}
				if count == 0 {
					notePattern(env.out, f.coding, args, "omit PREFIX to select all keys")
				}
				return printNumber(env.out, "count", count)
			})
		},
	}
	f.coding.register(cmd)
	f.rangeFlags.register(cmd)
	f.readFlags.register(cmd)
	cmd.Flags().BoolVar(&f.report, "report", false, "print scan statistics and a token to standard error")
	return cmd
}

func printNumber(out *Printer, name string, n uint64) error {
	return out.answer(object{{name, n}}, strconv.FormatUint(n, 10))
}
