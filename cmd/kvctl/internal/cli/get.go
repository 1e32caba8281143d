package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
)

func getCommand(env *Env) *cobra.Command {
	var f struct {
		coding
		readFlags
		prefix  bool
		explain explainFlag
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

Multiple keys are read independently and printed in the order given, in the format of kvctl scan.
Keys that do not exist are listed on standard error, and the exit code is 3. --prefix reads all keys
that start with the argument, like kvctl scan.

` + explainHelp + "\n\n" + levelHelp,
		Example: `  kvctl get hello
  kvctl get photo -o raw > photo.jpg
  kvctl get user/17/name user/17/mail
  kvctl get hello -o json | jq .version
  kvctl get hello --explain
  kvctl get hello --max-age 5s --from-follower
  kvctl get hello --token "$(kvctl put hello world -o json | jq -r .token)" --nearest`,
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
			if f.explain.wanted && (f.prefix || len(keys) > 1) {
				return usageErrorf("", "--explain requires a single key and cannot be used with --prefix")
			}
			if f.prefix {
				if len(keys) > 1 {
					return usageErrorf("", "--prefix requires a single prefix, but %d were given", len(keys))
				}
				_, err := scan(cmd.Context(), env, scanFlags{coding: f.coding}, client.Prefix(keys[0]), how.scan())
				return err
			}
			return env.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if len(keys) > 1 {
					return getSeveral(ctx, env.out, c, f.coding, keys, how)
				}
				session := client.NewSession()
				opts := append(how.read(), client.WithSession(session))
				if f.explain.wanted {
					opts = append(opts, client.Explain(&f.explain.found))
				}
				item, err := c.Get(ctx, keys[0], opts...)
				explained := explain(env.out, &f.explain, false, err)
				if err != nil {
					return err
				}
				return printItem(env.out, f.coding, item, session.Token(), explained...)
			})
		},
	}
	f.coding.register(cmd)
	f.readFlags.register(cmd)
	f.explain.register(cmd)
	cmd.Flags().BoolVar(&f.prefix, "prefix", false, "read all keys that start with the argument")
	return cmd
}

// printItem prints the result of a read. The extra members appear only in JSON.
func printItem(out *Printer, c coding, item client.Item, seen client.Token, extra ...member) error {
	if !out.wantsJSON() {
		return printValue(out, c, item.Value)
	}
	return out.printJSON(append(readObject(c, item, seen), extra...))
}

// readObject is an item with how the read was served.
func readObject(c coding, item client.Item, seen client.Token) object {
	served := object{{"by", item.Served.By.String()}, {"node", item.Served.Node}, {"shard_version", item.Served.ShardVersion}}
	return append(itemObject(c, item, false), member{"served", served}, member{"token", seen.String()})
}

func itemObject(c coding, item client.Item, keyOnly bool) object {
	o := object{c.field("key", item.Key)}
	if item.Collection != nil {
		o = append(o, collectionMembers(item.Collection)...)
	} else if !keyOnly {
		o = append(o, c.field("value", string(item.Value)))
	}
	o = append(o, member{"version", item.Version})
	if !item.Expires.IsZero() {
		o = append(o, member{"expires", instant(item.Expires)})
	}
	if item.Ephemeral {
		o = append(o, member{"ephemeral", true})
	}
	return o
}
