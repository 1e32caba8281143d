package cmdline

import (
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// Parent gives a command verbs, and makes it say so when it is called without one or with
// one that does not exist.
func Parent(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	setNeed(cmd, TargetNever)
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			cmd.SetOut(cmd.ErrOrStderr())
			if err := cmd.Help(); err != nil {
				return err
			}
			return exit.Usagef("", "%s needs a command", cmd.CommandPath())
		}
		return UnknownCommand(cmd, args[0])
	}
	return cmd
}

// Arguments wants exactly the named ones.
func Arguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == len(names) {
			return nil
		}
		return exit.Usagef("usage: "+cmd.UseLine(), "%s takes %s, not %s", cmd.CommandPath(), wanted(names), countOf(len(args)))
	}
}

// AtLeastOne wants one or more of the named ones.
func AtLeastOne(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return nil
		}
		return exit.Usagef("usage: "+cmd.UseLine(), "%s takes at least one %s", cmd.CommandPath(), name)
	}
}

// AtMostOne wants no argument or one.
func AtMostOne(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) <= 1 {
			return nil
		}
		return exit.Usagef("usage: "+cmd.UseLine(), "%s takes at most one %s, not %s", cmd.CommandPath(), name, countOf(len(args)))
	}
}

func wanted(names []string) string {
	if len(names) == 0 {
		return "no arguments"
	}
	return strings.Join(names, " ")
}

func countOf(n int) string { return english.Plural(n, "argument", "") }

// OnShards is the RunE of a command whose arguments are shard numbers.
func OnShards(run func(*cobra.Command, []uint64) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		var shards []uint64
		for _, arg := range args {
			shard, err := strconv.ParseUint(arg, 10, 64)
			if err != nil {
				return exit.Usagef("kvctl cluster shards lists the shards", "SHARD: %q is not a shard number", arg)
			}
			shards = append(shards, shard)
		}
		return run(cmd, shards)
	}
}

// OnShard is OnShards for a command that takes exactly one argument.
func OnShard(run func(*cobra.Command, uint64) error) func(*cobra.Command, []string) error {
	return OnShards(func(cmd *cobra.Command, shards []uint64) error { return run(cmd, shards[0]) })
}
