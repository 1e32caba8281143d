package keys

import (
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

func deleteRangeCommand(env *cmdenv.Env) *cobra.Command {
	var f struct {
		output.Coding
		keyspace.RangeFlags
		all, yes, dryRun bool
	}
	cmd := &cobra.Command{
		Use:        "delete-range PREFIX | --from KEY --to KEY | --all",
		SuggestFor: []string{"delprefix", "flushdb", "flushall", "del-range", "clear", "truncate"},
		Short:      "Delete the keys with a prefix or in a range",
		Long: `Delete the keys that start with PREFIX, the keys in the range from --from to --to, or all keys with
--all.

With --yes, the command deletes the keys and prints how many it deleted. With --dry-run, it only
prints how many keys match. If neither is given, it does a dry run when standard input is a terminal
and fails with exit code 2 otherwise. -o json prints {"deleted": …}, or {"keys": …} for a dry run.

The deletion is not atomic. Keys are deleted in batches of a few hundred, in slot order, and keys
written in the meantime may or may not be deleted. After an error or an interrupt, the number of
deleted keys is printed to standard error; run the command again to delete the rest.`,
		Example: `  kvctl delete-range user/17/ --dry-run  # count the matching keys
  kvctl delete-range user/17/ --yes
  kvctl delete-range --from log/2025 --to log/2026 --yes
  kvctl delete-range --all --yes`,
		Args:                  cmdline.AtMostOne("PREFIX"),
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			const everyKey = "use --all to select all keys"
			ranged := cmdline.Given(cmd, "from") || cmdline.Given(cmd, "to")
			switch {
			case f.all && (len(args) > 0 || ranged):
				return exit.Usagef("", "--all cannot be combined with PREFIX, --from or --to")
			case !f.all && !ranged && (len(args) == 0 || args[0] == ""):
				// An empty PREFIX is more often a variable that is not set than the wish
				// to delete everything.
				return exit.Usagef("--all deletes every key", "kvctl delete-range needs a non-empty PREFIX, --from, --to or --all")
			}
			if err := cmdline.Exclusive(cmd, "yes", "dry-run"); err != nil {
				return err
			}
			if input, is := env.Stdin.(*os.File); !f.yes && !f.dryRun && !(is && term.IsTerminal(int(input.Fd()))) {
				// A script that forgot --yes would take this for a deletion.
				return exit.Usagef("pass --yes to delete the keys, or --dry-run to count them", "kvctl delete-range needs --yes or --dry-run when standard input is not a terminal")
			}
			keys, err := f.RangeFlags.Keys(cmd, f.Coding, args)
			if err != nil {
				return err
			}
			return env.WithStream(cmd.Context(), func(c *client.Client) error {
				if f.yes {
					deleted, err := keyspace.DeleteRange(cmd.Context(), env.Out, c, keys)
					if err != nil {
						return err
					}
					if deleted == 0 {
						keyspace.NotePattern(env.Out, f.Coding, args, everyKey)
					}
					return output.Applied(printNumber(env.Out, "deleted", deleted))
				}
				count, err := c.Count(cmd.Context(), keys)
				if err != nil {
					return err
				}
				if count == 0 {
					keyspace.NotePattern(env.Out, f.Coding, args, everyKey)
				}
				if !f.dryRun {
					env.Out.Note("nothing was deleted: pass --yes to delete these keys")
				}
				return printNumber(env.Out, "keys", count)
			})
		},
	}
	f.Coding.Register(cmd)
	f.RangeFlags.Register(cmd)
	cmdline.RefuseEmpty(cmd.Flags(), "from", "omit --from to start at the first key")
	cmdline.RefuseEmpty(cmd.Flags(), "to", "omit --to to continue to the last key")
	cmd.Flags().BoolVar(&f.all, "all", false, "select all keys of the database")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "confirm the deletion")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only count the keys (the default at a terminal)")
	return cmd
}
