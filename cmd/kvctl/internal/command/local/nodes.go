package local

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/contextfile"
)

func localKillCommand(env *cmdenv.Env, f *localFlags) *cobra.Command {
	return nodeCommand(env, f, nodeVerb{
		name: "kill", did: "killed", short: "Kill nodes with SIGKILL",
		long: `Kill nodes with SIGKILL to simulate a crash. Exit code 4 means that one of the nodes was not
running; the others are still killed. With --all, nodes that are not running are not an error.`,
		do: (*local.Cluster).Kill,
	})
}

func localPauseCommand(env *cmdenv.Env, f *localFlags) *cobra.Command {
	return nodeCommand(env, f, nodeVerb{
		name: "pause", did: "paused", short: "Pause nodes with SIGSTOP",
		long: "Pause nodes with SIGSTOP. They keep their sockets open but do not respond until they are resumed.",
		do:   (*local.Cluster).Pause,
	})
}

func localResumeCommand(env *cmdenv.Env, f *localFlags) *cobra.Command {
	return nodeCommand(env, f, nodeVerb{
		name: "resume", did: "resumed", short: "Resume paused nodes with SIGCONT",
		long: "Resume paused nodes with SIGCONT. Nodes that are already running are reported and left unchanged.",
		do:   (*local.Cluster).Resume,
	})
}

func localRestartCommand(env *cmdenv.Env, f *localFlags) *cobra.Command {
	var binary string
	verb := nodeVerb{
		name: "restart", did: "restarted", short: "Restart nodes, one at a time",
		long: `Restart nodes, stopping them gracefully if they are running. For a single node, the command
returns when the node responds; its replicas may still be catching up.

With several nodes or --all, this is a rolling restart that keeps the cluster available. Nodes
that are down start first. The others then restart one at a time, each after all shards have
leaders again and the replicas on the other nodes have caught up. If a node fails to come back,
the restart continues as long as all shards keep a quorum without it; otherwise the remaining
nodes are skipped. Every failed or skipped node is reported. --timeout applies per node.`,
		each: true,
	}
	verb.do = func(c *local.Cluster, ctx context.Context, names ...string) error {
		cfg := local.Config{Binary: binary, Note: func(s string) { env.Out.Note("%s", s) }}
		restart := c.Restart
		if len(names) > 1 {
			restart = c.RollingRestart
		}
		failed := restart(ctx, cfg, names...)
		// Also after a failure: some may have moved to other ports.
		endpoints, err := c.Endpoints()
		if err == nil {
			contextfile.Change(env, func(file *config.File) bool { return file.MoveLocal(c.Dir(), endpoints) })
		}
		if failed != nil {
			return failed
		}
		return err
	}
	cmd := nodeCommand(env, f, verb)
	cmd.Flags().StringVar(&binary, "node-binary", "", "kvnode binary to run instead of the previous one")
	return cmd
}

// nodeVerb is something done to nodes that are named.
type nodeVerb struct {
	name, did, short, long string
	do                     func(c *local.Cluster, ctx context.Context, names ...string) error
	each                   bool // the timeout is that of one node, since they take turns
}

func nodeCommand(env *cmdenv.Env, f *localFlags, verb nodeVerb) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:     verb.name + " NODE…",
		Short:   verb.short,
		Long:    verb.long,
		Example: fmt.Sprintf("  kvctl local %s n1", verb.name),
		Args: func(cmd *cobra.Command, args []string) error {
			if all && len(args) > 0 {
				return exit.Usagef("", "%s takes nodes or --all, not both", cmd.CommandPath())
			}
			if all {
				return nil
			}
			return cmdline.AtLeastOne("NODE")(cmd, args)
		},
		ValidArgsFunction: completeNodes(env.Getenv, f),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := f.cluster(env.Getenv)
			if err != nil {
				return err
			}
			names := args
			if all {
				if names, err = c.Names(); err != nil {
					return err
				}
			}
			return doToNodes(cmd.Context(), env, c, verb, distinct(names), all)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "apply to all nodes")
	return cmd
}

func distinct(names []string) []string {
	var once []string
	for _, name := range names {
		if !slices.Contains(once, name) {
			once = append(once, name)
		}
	}
	return once
}

// doToNodes says what was done also when a part of it failed. With --all, nodes
// that do not run are none of those that were meant.
func doToNodes(ctx context.Context, env *cmdenv.Env, c *local.Cluster, verb nodeVerb, names []string, all bool) error {
	timeout := env.TimeoutOr(localTimeout)
	if verb.each {
		timeout *= time.Duration(max(1, len(names)))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := verb.do(c, ctx, names...)
	failures := local.NodeErrors(err)
	if err != nil && len(failures) == 0 {
		return err
	}
	did := nodesDid{Did: verb.did, Nodes: []string{}, NotRunning: []string{}, WasRunning: []string{}, Dir: c.Dir()}
	var failed []error
	for _, name := range names {
		i := slices.IndexFunc(failures, func(e *local.NodeError) bool { return e.Node == name })
		switch {
		case i < 0:
			did.Nodes = append(did.Nodes, name)
		case errors.Is(failures[i], local.ErrNotPaused): // it is as it was to be
			did.WasRunning = append(did.WasRunning, name)
		case errors.Is(failures[i], local.ErrNotRunning):
			did.NotRunning = append(did.NotRunning, name)
			if !all {
				failed = append(failed, failures[i])
			}
		default:
			failed = append(failed, failures[i])
		}
	}
	if printErr := printDid(env.Out, did); printErr != nil {
		return printErr
	}
	return errors.Join(failed...)
}

// nodesDid is what -o json prints.
type nodesDid struct {
	Did        string   `json:"did"`
	Nodes      []string `json:"nodes"`
	NotRunning []string `json:"not_running"`
	WasRunning []string `json:"was_running"` // although it was to be resumed
	Dir        string   `json:"dir"`
}

func printDid(out *output.Printer, did nodesDid) error {
	if out.WantsJSON() {
		return out.JSON(did)
	}
	var lines string
	if len(did.Nodes) > 0 {
		lines = fmt.Sprintf("%s %s (%s)\n", strings.Join(did.Nodes, " "), did.Did, did.Dir)
	}
	if len(did.NotRunning) > 0 {
		lines += fmt.Sprintf("%s not running (%s)\n", strings.Join(did.NotRunning, " "), did.Dir)
	}
	if len(did.WasRunning) > 0 {
		lines += fmt.Sprintf("%s not paused: running already (%s)\n", strings.Join(did.WasRunning, " "), did.Dir)
	}
	_, err := fmt.Fprint(out.Stdout, lines)
	return err
}
