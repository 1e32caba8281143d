package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
)

func ttlCommand(env *Env) *cobra.Command {
	var f struct {
		coding
		readFlags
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
		Args:        atLeastOne("KEY"),
		Annotations: map[string]string{outputs: objectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.decodeAll(args)
			if err != nil {
				return err
			}
			how, err := f.readFlags.options(cmd)
			if err != nil {
				return err
			}
			return env.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if len(keys) > 1 {
					return ttlSeveral(ctx, env.out, c, f.coding, keys, how)
				}
				result, err := c.TTL(ctx, keys[0], how.read()...)
				if err != nil {
					return err
				}
				return env.out.answer(ttlObject(f.coding, keys[0], result), ttlText(env.out, result))
			})
		},
	}
	f.coding.register(cmd)
	f.readFlags.register(cmd)
	return cmd
}

func ttlObject(c coding, key string, r client.TTLResult) object {
	var left any
	if r.Limited {
		left = r.Left.Milliseconds()
	}
	return object{c.field("key", key), {"ttl_ms", left}, {"expires", instant(r.Expires)}, {"version", r.Version}}
}

func ttlText(out *Printer, r client.TTLResult) string {
	raw := out.format == "raw"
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
