package keys

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

func getCommand(env *cmdenv.Env) *cobra.Command {
	var f struct {
		output.Coding
		keyspace.ReadFlags
		prefix   bool
		explain  explainFlag
		snapshot snapshotFlag
	}
	cmd := &cobra.Command{
		Use:        "get KEY…",
		SuggestFor: []string{"read", "cat", "mget", "exists"},
		Short:      "Read the value of one or more keys",
		Long: `Read the value of one or more keys. Reads are linearizable by default.

The command prints the value and a newline; -o raw omits the newline. -o json prints key and value
(key_base64 and value_base64 for binary data), version, expires (if the key has a TTL), ephemeral
(if it is), served (how the read was served) and token. A later read that passes this token to
--token sees data that is at least as recent. Exit code 3 means that the key does not exist.
A terminal shows control characters as escapes, whereas a pipe or a file gets the exact bytes.

Multiple keys are printed in the order given, in the format of kvctl scan. Keys that do not exist are
listed on standard error, and the exit code is 3. --prefix reads all keys that start with the
argument, like kvctl scan. With --snapshot, the JSON has neither served nor token.

` + snapshotHelp + explainHelp + "\n\n" + keyspace.LevelHelp,
		Example: `  kvctl get hello
  kvctl get photo -o raw > photo.jpg
  kvctl get user/17/name user/17/mail
  kvctl get hello -o json | jq .version
  kvctl get hello --explain
  kvctl get hello --max-age 5s --from-follower
  kvctl get hello --token "$(kvctl put hello world -o json | jq -r .token)" --nearest`,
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
			if err := f.snapshot.check(cmd); err != nil {
				return err
			}
			if f.explain.wanted && (f.prefix || len(keys) > 1) {
				return exit.Usagef("", "--explain requires a single key and cannot be used with --prefix")
			}
			if f.prefix {
				if len(keys) > 1 {
					return exit.Usagef("", "--prefix requires a single prefix, but %d were given", len(keys))
				}
				_, err := scan(cmd.Context(), env, scanFlags{Coding: f.Coding, snapshot: f.snapshot}, client.Prefix(keys[0]), how.Scan())
				return err
			}
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if f.snapshot.given() {
					return f.snapshot.get(ctx, env, c, f.Coding, keys)
				}
				if len(keys) > 1 {
					return getSeveral(ctx, env.Out, c, f.Coding, keys, how)
				}
				session := client.NewSession()
				opts := append(how.Read(), client.WithSession(session))
				if f.explain.wanted {
					opts = append(opts, client.Explain(&f.explain.found))
				}
				item, err := c.Get(ctx, keys[0], opts...)
				explained := explain(env.Out, &f.explain, false, err)
				if err != nil {
					return err
				}
				return printItem(env.Out, f.Coding, item, session.Token(), explained...)
			})
		},
	}
	f.Coding.Register(cmd)
	f.ReadFlags.Register(cmd)
	f.explain.register(cmd)
	f.snapshot.register(cmd)
	cmd.Flags().BoolVar(&f.prefix, "prefix", false, "read all keys that start with the argument")
	return cmd
}

// printItem prints the result of a read. The extra members appear only in JSON.
func printItem(out *output.Printer, c output.Coding, item client.Item, seen client.Token, extra ...output.Member) error {
	if !out.WantsJSON() {
		return printValue(out, c, item.Value)
	}
	return out.JSON(append(readObject(c, item, seen), extra...))
}

// readObject is an item with how the read was served.
func readObject(c output.Coding, item client.Item, seen client.Token) output.Object {
	served := output.Object{{"by", item.Served.By.String()}, {"node", item.Served.Node}, {"shard_version", item.Served.ShardVersion}}
	return append(itemObject(c, item, false), output.Member{"served", served}, output.Member{"token", seen.String()})
}

func itemObject(c output.Coding, item client.Item, keyOnly bool) output.Object {
	o := output.Object{c.Field("key", item.Key)}
	if item.Collection != nil {
		o = append(o, collectionMembers(item.Collection)...)
	} else if !keyOnly {
		o = append(o, c.Field("value", string(item.Value)))
	}
	o = append(o, output.Member{"version", item.Version})
	if !item.Expires.IsZero() {
		o = append(o, output.Member{"expires", output.Instant(item.Expires)})
	}
	if item.Ephemeral {
		o = append(o, output.Member{"ephemeral", true})
	}
	return o
}
