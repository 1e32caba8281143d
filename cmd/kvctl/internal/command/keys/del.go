package keys

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func delCommand(env *cmdenv.Env) *cobra.Command {
	var f struct {
		output.Coding
		conditionFlags
		previous bool
	}
	cmd := &cobra.Command{
		Use: "del KEY…",
		// What others call it.
		SuggestFor: []string{"delete", "rm", "remove", "unset"},
		Short:      "Delete one or more keys",
		Long: `Delete one or more keys. Deleting a key that does not exist succeeds, unless a condition requires
the key to exist. To delete all keys with a prefix, use kvctl delete-range.

The command prints OK. With --prev it prints the previous value and a newline instead, or nothing if
the key did not exist. -o json prints key, version and token. -o raw prints only the value that
--prev requests.

A plain delete does not read the key, so it cannot report whether the key existed. To find out, use
--prev (with -o json, previous is null if it did not exist) or --if-present (exit code 13).

Multiple keys are deleted independently. After an error some of them may have been deleted, and the
count is printed to standard error. --prev and conditions require a single key.

Exit code 7 means that the key may or may not have been deleted. Exit code 13 means that a condition
failed; the error reports the key's current version.`,
		Example: `  kvctl del hello
  kvctl del lock --if-version 1764518399000123    # only if it has not changed
  kvctl del job --if-present --prev`,
		Args:        cmdline.AtLeastOne("KEY"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.DecodeAll(args)
			if err != nil {
				return err
			}
			opts, err := f.conditionFlags.options(cmd)
			if err != nil {
				return err
			}
			if f.previous {
				opts = append(opts, client.WithPrevious())
			}
			if len(keys) > 1 && len(opts) > 0 {
				return exit.Usagef("delete the keys one at a time", "--prev and conditions require a single KEY, but %d were given", len(keys))
			}
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if len(keys) > 1 {
					return deleteSeveral(ctx, env.Out, c, f.Coding, keys)
				}
				key := keys[0]
				session := client.NewSession()
				result, err := c.Delete(ctx, key, append(opts, client.WithSession(session))...)
				if err != nil {
					return advice.ConditionError(err, f.conditionFlags.any())
				}
				return output.Applied(printWritten(env.Out, f.Coding, written{key: key, version: result.Version, session: session,
					wantsPrevious: f.previous, previous: result.Previous, previousLost: result.PreviousLost}))
			})
		},
	}
	f.Coding.Register(cmd)
	f.conditionFlags.register(cmd)
	cmd.Flags().BoolVar(&f.previous, "prev", false, "print the previous value")
	return cmd
}
