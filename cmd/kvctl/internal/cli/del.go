package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
)

func delCommand(env *Env) *cobra.Command {
	var f struct {
		coding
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
		Args:        atLeastOne("KEY"),
		Annotations: map[string]string{outputs: objectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.decodeAll(args)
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
				return usageErrorf("delete the keys one at a time", "--prev and conditions require a single KEY, but %d were given", len(keys))
			}
			return env.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if len(keys) > 1 {
					return deleteSeveral(ctx, env.out, c, f.coding, keys)
				}
				key := keys[0]
				session := client.NewSession()
				result, err := c.Delete(ctx, key, append(opts, client.WithSession(session))...)
				if err != nil {
					return conditionError(err, f.conditionFlags.any())
				}
				return applied(printWritten(env.out, f.coding, written{key: key, version: result.Version, session: session,
					wantsPrevious: f.previous, previous: result.Previous, previousLost: result.PreviousLost}))
			})
		},
	}
	f.coding.register(cmd)
	f.conditionFlags.register(cmd)
	cmd.Flags().BoolVar(&f.previous, "prev", false, "print the previous value")
	return cmd
}
