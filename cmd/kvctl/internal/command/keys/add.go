package keys

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func addCommand(env *cmdenv.Env) *cobra.Command {
	var f output.Coding
	cmd := &cobra.Command{
		Use:        "add KEY N",
		SuggestFor: []string{"incr", "incrby", "decr", "increment"},
		Short:      "Increment or decrement an integer value",
		Long: `Add N to the value of a key and print the result. The value must be a 64-bit decimal integer; a key
that does not exist counts as 0. The key's TTL is preserved.

The addition is applied exactly once, even if kvctl has to retry the request. -o json prints key,
number, version and token.

Exit code 4 means that the value is not a 64-bit integer or that the result would overflow; the key
is unchanged. Exit code 7 means that the addition may have been applied, or may still be applied
later even if a read does not show it yet. Running the command again may therefore add twice.`,
		Example: `  kvctl add visits 1
  kvctl add stock -3`,
		Args:        cmdline.Arguments("KEY", "N"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			key, err := f.Decode("KEY", args[0])
			if err != nil {
				return err
			}
			delta, err := strconv.ParseInt(args[1], 10, 64)
			if err != nil {
				return exit.Usagef("", "N: %q is not a 64-bit integer", args[1])
			}
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				session := client.NewSession()
				result, err := c.Add(ctx, key, delta, client.WithSession(session))
				if errors.Is(err, client.ErrNotANumber) {
					return notANumber(ctx, c, key, err)
				}
				if err != nil {
					return err
				}
				sum := output.Object{f.Field("key", key), {"number", result.Value}, {"version", result.Version}, {"token", session.Token().String()}}
				return output.Applied(env.Out.Result(sum, strconv.FormatInt(result.Value, 10)))
			})
		},
	}
	f.Register(cmd)
	return cmd
}

// notANumber shows the value that is none: printed bare, "5\n" looks like one.
func notANumber(ctx context.Context, c *client.Client, key string, err error) error {
	item, readErr := c.Get(ctx, key)
	if readErr != nil {
		return err
	}
	const most = 40
	value := string(item.Value)
	hint := fmt.Sprintf("the value is %q", value)
	if len(value) > most {
		hint = fmt.Sprintf("the value starts with %q", value[:most])
	}
	if strings.HasSuffix(value, "\n") {
		hint += ": echo adds a newline after the number; use printf instead"
	}
	return &exit.Error{Code: exit.Conflict, Err: err, Hint: hint}
}
