package inspect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/bundle"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/version"
)

// DebugCommand returns kvctl debug.
func DebugCommand(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "debug", Short: "Collect diagnostics for a bug report"}, debugBundleCommand(env))
}

func debugBundleCommand(env *cmdenv.Env) *cobra.Command {
	var cpu time.Duration
	cmd := &cobra.Command{
		Use:        "bundle [FILE]",
		SuggestFor: []string{"zip", "collect", "dump"},
		Short:      "Write the status, metrics and profiles of all nodes to one archive",
		Long: `Write a tar archive with the cluster's status, settings, events, plan, traffic and slow requests, and
each node's status, metrics and CPU, heap and goroutine profiles. FILE must end in .tar.gz or
.tar.zst. The default is ringfort-debug-TIME.tar.gz in the current directory.

The archive has no keys, values, tokens, private keys or logs. It does have the names of nodes and
users, network addresses and paths.

The command uses only the gRPC port, and needs one responding node but no quorum. Profiles need the
operate permission, and everything else needs view. --timeout limits each request.

-o json prints file, complete and missing, a list of file and reason. The archive has the same list
in manifest.json.

Exit code 15 means that the archive was written, but that some of its files are missing.`,
		Example:           "  kvctl debug bundle\n  kvctl debug bundle incident.tar.gz --cpu-profile 30s",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cmdline.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			now := time.Now().UTC()
			path := bundle.Name(now) + ".tar.gz"
			if len(args) > 0 {
				path = args[0]
			}
			switch {
			case !strings.HasSuffix(path, ".tar.gz") && !strings.HasSuffix(path, ".tar.zst"):
				return exit.Usagef("usage: "+cmd.UseLine(), "FILE must end in .tar.gz or .tar.zst, but is %q", path)
			case cpu < 0 || cpu > time.Minute:
				return exit.Usagef("", "--cpu-profile must be between 0s and 1m, not %v", cpu)
			}
			missing, err := writeBundle(cmd.Context(), env, path, bundle.Options{
				Route: env.Cluster.Responsive, Endpoints: env.Cluster.Target.Endpoints, Timeout: env.Timeout, CPUProfile: cpu, Now: now, Version: version.String(),
			})
			if err != nil {
				return err
			}
			return printBundle(env.Out, path, missing)
		},
	}
	cmdline.DurationVar(cmd.Flags(), &cpu, "cpu-profile", 5*time.Second, "how long to profile each node's CPU, at most 1m; 0s for no CPU profile")
	return cmd
}

func writeBundle(ctx context.Context, env *cmdenv.Env, path string, o bundle.Options) ([]bundle.Missing, error) {
	asking, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	view, err := env.Cluster.Member().View(asking)
	if err != nil {
		return nil, err
	}
	status := env.Cluster.Network().Combine(asking, view)
	file, err := output.CreateFile(path)
	if err != nil {
		return nil, err
	}
	env.Out.Note("collecting diagnostics from the nodes")
	missing, err := bundle.Write(ctx, file, status, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("write %s: %w", path, err), file.Discard())
	}
	return missing, file.Commit()
}

func printBundle(out *output.Printer, path string, missing []bundle.Missing) error {
	for _, m := range missing {
		out.Note("missing: %s: %s", m.File, output.OneLine("", m.Reason))
	}
	err := out.Result(output.Object{{"file", path}, {"complete", len(missing) == 0}, {"missing", missing}}, "wrote "+path)
	if err != nil || len(missing) == 0 {
		return err
	}
	return &exit.Error{Code: exit.Partial, Err: fmt.Errorf("%s is incomplete", path), Hint: "the archive is still usable, and its manifest.json lists what is missing"}
}
