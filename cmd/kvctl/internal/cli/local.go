package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// defaultLocalDir is where a local cluster lives that nobody chose a place for.
const defaultLocalDir = ".ringfort-local"

// localTimeout is how long a verb of local may take unless --timeout says
// otherwise.
const localTimeout = 60 * time.Second

// localFlags are shared by the verbs of local.
type localFlags struct{ dir string }

func localCommand(env *cmdenv.Env) *cobra.Command {
	var f localFlags
	cmd := &cobra.Command{
		Use:   "local",
		Short: "Run a cluster on this machine for development and testing",
		Long: `Run a cluster on this machine for development and testing. Each node is a separate kvnode process,
so you can test real failures such as kill -9. The nodes are named n1, n2, … and keep running
after kvctl exits.

A local cluster keeps all its files in one directory. kvctl uses the first of these that applies:
--dir, the directory of the context "local", the directory of the most recent cluster whose data
was kept, or ` + defaultLocalDir + ` in the current directory. Every command prints the directory that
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
	return findLocal(getenv)
}

// localDirOf returns the --dir of a subcommand of kvctl local, and "" for any other command.
func localDirOf(cmd *cobra.Command) string {
	if !cmd.HasParent() || cmd.Parent().Name() != "local" {
		return ""
	}
	return cmd.Flag("dir").Value.String()
}

// findLocal returns the local cluster that is meant without --dir. last says that it has no context,
// and is only the most recent one.
func findLocal(getenv func(string) string) (c *local.Cluster, last bool, err error) {
	if path, err := config.Path(getenv); err == nil {
		file, err := config.Load(path)
		if err != nil { // it may know of a cluster: nobody wants a second one instead
			return nil, false, exit.Usagef("repair or remove the context file, or pass the cluster's directory with --dir", "%w", err)
		}
		if c := existing(file.LocalDir()); c != nil {
			return c, false, nil
		}
		if c := existing(file.LastLocalDir); c != nil {
			return c, true, nil
		}
	}
	c, err = local.At(defaultLocalDir)
	return c, false, err
}

// existing is the cluster in dir, nil if there is none.
func existing(dir string) *local.Cluster {
	if c, err := local.At(dir); err == nil && c.Exists() {
		return c
	}
	return nil
}

// changeContext applies a change to the context file. That it cannot be written
// does not undo what was done to the cluster, so it is only noted, and ok is false.
func changeContext(env *cmdenv.Env, change func(*config.File) bool) (changed, ok bool) {
	path, err := config.Path(env.Getenv)
	if err == nil {
		err = config.Update(path, func(file *config.File) bool {
			changed = change(file)
			return changed
		})
	}
	if err != nil {
		env.Out.Note("warning: the context file was not changed: %v", err)
		return false, false
	}
	return changed, true
}
