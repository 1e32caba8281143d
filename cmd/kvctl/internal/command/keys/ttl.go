package keys

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

func ttlCommand(env *cmdenv.Env) *cobra.Command {
	var f struct {
		output.Coding
		keyspace.ReadFlags
	}
	cmd := &cobra.Command{
		Use:        "ttl KEY…",
		SuggestFor: []string{"pttl", "expiry"},
		Short:      "Show the remaining TTL of one or more keys",
		Long: `Show the time until a key expires, or "none" if it has no TTL. -o raw prints whole milliseconds, or
-1 for no TTL. -o json prints key, ttl_ms, expires and version; ttl_ms and expires are null for no
TTL. With multiple keys, the command prints one line or object per key, including the key. Exit code
3 means that a key does not exist.

Expiration times are in cluster time, which does not depend on any single clock. The remaining time
is accurate to within the clock skew between the machines.`,
		Example: `  kvctl ttl session/17
  kvctl ttl session/17 -o raw`,
		Args:        cmdline.AtLeastOne("KEY"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.DecodeAll(args)
			if err != nil {
				return err
			}
			how, err := f.ReadFlags.Options(cmd)
			if err != nil {
				return err
			}
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if len(keys) > 1 {
					return ttlSeveral(ctx, env.Out, c, f.Coding, keys, how)
				}
				result, err := c.TTL(ctx, keys[0], how.Read()...)
				if err != nil {
					return err
				}
				return env.Out.Result(ttlObject(f.Coding, keys[0], result), ttlText(env.Out, result))
			})
		},
	}
	f.Coding.Register(cmd)
	f.ReadFlags.Register(cmd)
	return cmd
}

func ttlObject(c output.Coding, key string, r client.TTLResult) output.Object {
	var left any
	if r.Limited {
		left = r.Left.Milliseconds()
	}
	return output.Object{c.Field("key", key), {"ttl_ms", left}, {"expires", output.Instant(r.Expires)}, {"version", r.Version}}
}

func ttlText(out *output.Printer, r client.TTLResult) string {
	raw := out.Format == "raw"
	switch {
	case raw && r.Limited:
		return strconv.FormatInt(r.Left.Milliseconds(), 10)
	case raw:
		return "-1"
	case r.Limited:
		return r.Left.Round(time.Millisecond).String()
	}
	return "none"
}
