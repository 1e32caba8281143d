package keys

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
)

func expireCommand(env *cmdenv.Env) *cobra.Command {
	var f output.Coding
	cmd := &cobra.Command{
		Use:        "expire KEY DURATION",
		SuggestFor: []string{"pexpire", "touch"},
		Short:      "Set the TTL of a key",
		Long: `Set the TTL of a key without changing its value. The key expires no earlier than DURATION after the
write, and at most a second later than that while its shard is healthy. A number without a unit
means seconds, and 7d means seven days.

The command prints OK. -o json prints key, version and token, and -o raw prints nothing. Exit code 3
means that the key does not exist.`,
		Example: `  kvctl expire session/17 30m
  kvctl expire session/17 1500ms`,
		Args:        cmdline.Arguments("KEY", "DURATION"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			ttl, err := timeflag.ParseTTL("DURATION", args[1])
			if err != nil {
				return err
			}
			return setDeadline(cmd.Context(), env, f, args[0], ttl)
		},
	}
	f.Register(cmd)
	return cmd
}

func persistCommand(env *cmdenv.Env) *cobra.Command {
	var f output.Coding
	cmd := &cobra.Command{
		Use:   "persist KEY",
		Short: "Remove the TTL of a key",
		Long: `Remove the TTL of a key, if it has one, so that the key does not expire. The value is unchanged.

The command prints OK. -o json prints key, version and token, and -o raw prints nothing. Exit code 3
means that the key does not exist.`,
		Example:     "  kvctl persist session/17",
		Args:        cmdline.Arguments("KEY"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			return setDeadline(cmd.Context(), env, f, args[0], 0)
		},
	}
	f.Register(cmd)
	return cmd
}

// setDeadline sets a key's deadline, or removes it if ttl is 0.
func setDeadline(ctx context.Context, env *cmdenv.Env, f output.Coding, keyText string, ttl time.Duration) error {
	key, err := f.Decode("KEY", keyText)
	if err != nil {
		return err
	}
	return env.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		session := client.NewSession()
		var result client.ExpireResult
		var err error
		if ttl == 0 {
			result, err = c.Persist(ctx, key, client.WithSession(session))
		} else {
			result, err = c.Expire(ctx, key, ttl, client.WithSession(session))
		}
		if err != nil {
			return err
		}
		return output.Applied(printWritten(env.Out, f, written{key: key, version: result.Version, session: session}))
	})
}
