package keys

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/internal/text/snapshottoken"
)

// SnapshotCommand returns the commands that open and close a snapshot for reads.
func SnapshotCommand(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{
		Use:   "snapshot",
		Short: "Open and close snapshots, so that several reads show one moment",
		Long: `A snapshot lets several get, scan, ls and count commands read keys as they were at one moment. It
expires five minutes after its last read, and writes no file. To save or restore data, use kvctl
backup. The Raft snapshots with which replicas catch up are unrelated, and need no command.`,
	}, env.InDatabase(snapshotOpenCommand(env))[0], snapshotCloseCommand(env))
}

type selectionFlags struct {
	output.Coding
	keyspace.RangeFlags
	keys []string
}

func snapshotOpenCommand(env *cmdenv.Env) *cobra.Command {
	var f selectionFlags
	cmd := &cobra.Command{
		Use:   "open [PREFIX…]",
		Short: "Open a snapshot and print its token",
		Long: `Open a snapshot of the keys that start with any PREFIX, the keys named by --key, and the range from
--from to --to. Without any of these, the snapshot has all keys. The command prints a token, which
get, scan, ls and count take as --snapshot; -o json prints {"snapshot": …}.

Each read must lie within one of the selections, and use the same --database. You need read
permission for all selections. The token grants no permissions, but whoever has it can close the
snapshot.

Opening may briefly delay the writers of busy keys, so select no more than you need. Writers never
wait for an open snapshot. It lasts for five minutes after each read, unless you close it or a node
loses its part, for example in a restart.`,
		Example: `  snap=$(kvctl snapshot open user/ order/ --key config)
  kvctl get config --snapshot "$snap"
  kvctl scan user/ --snapshot "$snap"
  kvctl snapshot close "$snap"`,
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			selections, err := f.selections(cmd, args)
			if err != nil {
				return err
			}
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				opened, err := c.Snapshot(ctx, selections...)
				if err != nil {
					return err
				}
				token := snapshottoken.Tag(env.Flags.Database.Number, opened.Token())
				if err := env.Out.Result(output.Object{{"snapshot", token}}, token); err != nil {
					return errors.Join(err, opened.Close()) // nobody has the token
				}
				return nil
			})
		},
	}
	f.Coding.Register(cmd)
	f.RangeFlags.Register(cmd)
	cmd.Flags().StringArrayVar(&f.keys, "key", nil, "select this `key`; the flag can be repeated")
	return cmd
}

func (f *selectionFlags) selections(cmd *cobra.Command, prefixes []string) (all []client.Keys, _ error) {
	for _, text := range prefixes {
		prefix, err := f.Decode("PREFIX", text)
		if err != nil {
			return nil, err
		}
		all = append(all, client.Prefix(prefix))
	}
	for _, text := range f.keys {
		key, err := f.Decode("--key", text)
		if err != nil {
			return nil, err
		}
		all = append(all, client.Key(key))
	}
	if len(all) > 0 && !cmdline.Given(cmd, "from") && !cmdline.Given(cmd, "to") {
		return all, nil
	}
	keys, err := f.RangeFlags.Keys(cmd, f.Coding, nil)
	return append(all, keys), err
}

func snapshotCloseCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "close TOKEN",
		Short: "Close a snapshot",
		Long: `Close a snapshot, so that the nodes can free the values that they have kept for it. Closing a
snapshot that is already gone succeeds. The command prints OK; -o json prints {"closed": true}.

Exit code 5 means that a node was not reached. That node drops its part when the snapshot expires.`,
		Example:     `  kvctl snapshot close "$snap"`,
		Args:        cmdline.Arguments("TOKEN"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				_, token := snapshottoken.Split(args[0])
				resumed, err := resumeSnapshot(ctx, c, token)
				if err != nil {
					return err
				}
				if err := resumed.Close(); err != nil {
					return &exit.Error{Code: exit.Unavailable, Err: err, Hint: "you can repeat the command, or leave the snapshot to expire"}
				}
				return env.Out.Result(output.Object{{"closed", true}}, "OK")
			})
		},
	}
}

func resumeSnapshot(ctx context.Context, c *client.Client, token string) (*client.Snapshot, error) {
	resumed, err := c.ResumeSnapshot(ctx, token)
	if errors.Is(err, client.ErrBadToken) {
		return nil, &exit.Error{Code: exit.Usage, Err: err, Hint: "pass the whole token that kvctl snapshot open has printed for this cluster"}
	}
	return resumed, err
}
