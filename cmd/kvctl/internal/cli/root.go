package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/version"
)

func rootCommand(env *cmdenv.Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "kvctl",
		Short: "Use and administer a Ringfort cluster",
		Long: `kvctl reads and writes the keys of a Ringfort cluster, administers clusters, and runs local
clusters for development and testing.

To get started:
  kvctl local up            start a three-node cluster on this machine
  kvctl put hello world
  kvctl get hello`,
		Version:       version.String(),
		SilenceErrors: true, SilenceUsage: true,
	}
	env.Bind(root)
	root.SetVersionTemplate(versionText() + "\n")
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(cmdline.FlagError)

	root.AddGroup(
		&cobra.Group{ID: "data", Title: "Data commands:"},
		&cobra.Group{ID: "clusters", Title: "Cluster commands:"},
		&cobra.Group{ID: "other", Title: "Other commands:"},
	)
	root.SetHelpCommandGroupID("other")
	group := func(id string, cmds ...*cobra.Command) {
		for _, cmd := range cmds {
			cmd.GroupID = id
			root.AddCommand(cmd)
		}
	}
	group("data", env.InDatabase(keyCommands(env)...)...)
	group("data", env.InDatabase(lockCommand(env), locateCommand(env))...)
	group("data", exportCommand(env), importCommand(env))
	group("clusters", clusterCommand(env), nodeGroupCommand(env), shardCommand(env), settingsCommand(env), backupCommand(env))
	group("clusters", topCommand(env), cacheCommand(env), slowlogCommand(env), clientsCommand(env))
	group("clusters", accessCommand(env), userCommand(env), roleCommand(env))
	group("clusters", cmdline.Offline(certCommand(env)), cmdline.Offline(localCommand(env)))
	group("other", debugCommand(env), benchCommand(env), cmdline.Offline(tortureCommand(env)))
	group("other", cmdline.Offline(completionCommand(env)), versionCommand(env))
	root.AddCommand( // without a Run a command is a help topic: kvctl help exit-codes
		&cobra.Command{Use: "exit-codes", Short: "Exit codes and their meanings", Long: exit.Help},
		&cobra.Command{Use: "environment", Short: "Environment variables, contexts, credentials and timeouts", Long: environmentHelp},
	)
	cmdline.Parent(root)
	cmdline.SetDefaults(root)
	strictHelp(root)
	return root
}

// keyCommands returns the commands that read and write keys.
func keyCommands(env *cmdenv.Env) []*cobra.Command {
	return []*cobra.Command{
		putCommand(env), getCommand(env), delCommand(env), addCommand(env), txnCommand(env),
		ttlCommand(env), expireCommand(env), persistCommand(env), registerCommand(env),
		scanCommand(env), lsCommand(env), countCommand(env), deleteRangeCommand(env),
		watchCommand(env), historyCommand(env),
	}
}
