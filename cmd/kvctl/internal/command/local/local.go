package local

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/contextfile"
)

// localTimeout is how long a verb of local may take unless --timeout says
// otherwise.
const localTimeout = 60 * time.Second

// localFlags are shared by the verbs of local.
type localFlags struct{ dir string }

// Command returns kvctl local.
func Command(env *cmdenv.Env) *cobra.Command {
	var f localFlags
	cmd := &cobra.Command{
		Use:   "local",
		Short: "Run a cluster on this machine for development and testing",
		Long: `Run a cluster on this machine for development and testing. Each node is a separate kvnode process,
so you can test real failures such as kill -9. The nodes are named n1, n2, … and keep running
after kvctl exits.

A local cluster keeps all its files in one directory. kvctl uses the first of these that applies:
--dir, the directory of the context "local", the directory of the most recent cluster whose data
was kept, or ` + contextfile.DefaultLocalDir + ` in the current directory. Every command prints the directory that
it used.`,
	}
	cmd.PersistentFlags().StringVar(&f.dir, "dir", "", "directory of the local cluster")
	cmdline.RefuseEmpty(cmd.PersistentFlags(), "dir", "omit --dir to use the cluster that kvctl local status shows")
	return cmdline.Parent(cmd,
		localUpCommand(env, &f), localDownCommand(env, &f), localStatusCommand(env, &f), localLogsCommand(env, &f),
		localKillCommand(env, &f), localPauseCommand(env, &f), localResumeCommand(env, &f), localRestartCommand(env, &f),
	)
}

// cluster is the local cluster that the flags mean.
func (f *localFlags) cluster(getenv func(string) string) (*local.Cluster, error) {
	c, _, err := f.find(getenv)
	return c, err
}

// find is cluster, and says whether it only was the last one that was up.
func (f *localFlags) find(getenv func(string) string) (c *local.Cluster, last bool, err error) {
	if f.dir != "" {
		c, err = local.At(f.dir)
		return c, false, err
	}
	return contextfile.FindLocal(getenv)
}

// Dir returns the --dir of a subcommand of kvctl local, and "" for any other command.
func Dir(cmd *cobra.Command) string {
	if !cmd.HasParent() || cmd.Parent().Name() != "local" {
		return ""
	}
	return cmd.Flag("dir").Value.String()
}

// completeNodes offers the nodes of the local cluster that are not named yet.
func completeNodes(getenv func(string) string, f *localFlags) func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		c, err := f.cluster(getenv)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names, err := c.Names()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(args, name) })
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
