package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
)

func expireCommand(env *Env) *cobra.Command {
	var f coding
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
		Args:        arguments("KEY", "DURATION"),
		Annotations: map[string]string{outputs: objectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			ttl, err := parseTTL("DURATION", args[1])
			if err != nil {
				return err
			}
			return setDeadline(cmd.Context(), env, f, args[0], ttl)
		},
	}
	f.register(cmd)
	return cmd
}

func persistCommand(env *Env) *cobra.Command {
	var f coding
	cmd := &cobra.Command{
		Use:   "persist KEY",
		Short: "Remove the TTL of a key",
		Long: `Remove the TTL of a key, if it has one, so that the key does not expire. The value is unchanged.

The command prints OK. -o json prints key, version and token, and -o raw prints nothing. Exit code 3
means that the key does not exist.`,
		Example:     "  kvctl persist session/17",
		Args:        arguments("KEY"),
		Annotations: map[string]string{outputs: objectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			return setDeadline(cmd.Context(), env, f, args[0], 0)
		},
	}
	f.register(cmd)
	return cmd
}

// setDeadline sets a key's deadline, or removes it if ttl is 0.
func setDeadline(ctx context.Context, env *Env, f coding, keyText string, ttl time.Duration) error {
	key, err := f.decode("KEY", keyText)
	if err != nil {
		return err
	}
	return env.withClient(ctx, func(ctx context.Context, c *client.Client) error {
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
		return applied(printWritten(env.out, f, written{key: key, version: result.Version, session: session}))
	})
}
