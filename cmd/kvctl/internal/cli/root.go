package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/access"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/bench"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/cert"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/cluster"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/inspect"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/keys"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/lock"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/namespace"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/node"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/quota"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/settings"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/shard"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/standby"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/torture"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/transfer"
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
	group("data", env.InDatabase(keys.Commands(env)...)...)
	group("data", env.InDatabase(lock.Command(env), inspect.LocateCommand(env))...)
	group("data", keys.SnapshotCommand(env), keys.JobCommand(env), transfer.ExportCommand(env), transfer.ImportCommand(env))
	group("clusters", cluster.Command(env), node.Command(env), shard.Command(env), settings.Command(env), backup.Command(env), standby.Command(env))
	group("clusters", inspect.TopCommand(env), inspect.CacheCommand(env), inspect.SlowlogCommand(env), inspect.ClientsCommand(env))
	group("clusters", access.Command(env), access.UserCommand(env), access.RoleCommand(env), quota.Command(env), namespace.Command(env))
	group("clusters", cmdline.Offline(cert.Command(env)), cmdline.Offline(local.Command(env)))
	group("other", inspect.DebugCommand(env), bench.Command(env), cmdline.Offline(torture.Command(env)))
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
