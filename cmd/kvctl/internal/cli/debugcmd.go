package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/bundle"
	"github.com/ringfort/ringfort/internal/version"
)

func debugCommand(env *Env) *cobra.Command {
	return parent(&cobra.Command{Use: "debug", Short: "Collect diagnostics for a bug report"}, debugBundleCommand(env))
}

func debugBundleCommand(env *Env) *cobra.Command {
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
		ValidArgsFunction: completeFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			now := time.Now().UTC()
			path := bundle.Name(now) + ".tar.gz"
			if len(args) > 0 {
				path = args[0]
			}
			switch {
			case !strings.HasSuffix(path, ".tar.gz") && !strings.HasSuffix(path, ".tar.zst"):
				return usageErrorf("usage: "+cmd.UseLine(), "FILE must end in .tar.gz or .tar.zst, but is %q", path)
			case cpu < 0 || cpu > time.Minute:
				return usageErrorf("", "--cpu-profile must be between 0s and 1m, not %v", cpu)
			}
			missing, err := writeBundle(cmd.Context(), env, path, bundle.Options{
				Route: env.cluster.Responsive, Endpoints: env.cluster.Target.Endpoints, Timeout: env.timeout, CPUProfile: cpu, Now: now, Version: version.String(),
			})
			if err != nil {
				return err
			}
			return printBundle(env.out, path, missing)
		},
	}
	durationVar(cmd.Flags(), &cpu, "cpu-profile", 5*time.Second, "how long to profile each node's CPU, at most 1m; 0s for no CPU profile")
	return cmd
}

func writeBundle(ctx context.Context, env *Env, path string, o bundle.Options) ([]bundle.Missing, error) {
	asking, cancel := context.WithTimeout(ctx, env.timeout)
	defer cancel()
	view, err := env.cluster.Member().View(asking)
	if err != nil {
		return nil, err
	}
	status := env.cluster.Network().Combine(asking, view)
	file, err := createWhole(path)
	if err != nil {
		return nil, err
	}
	env.out.note("collecting diagnostics from the nodes")
	missing, err := bundle.Write(ctx, file, status, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("write %s: %w", path, err), file.discard())
	}
	return missing, file.commit()
}

func printBundle(out *Printer, path string, missing []bundle.Missing) error {
	for _, m := range missing {
		out.note("missing: %s: %s", m.File, oneLine("", m.Reason))
	}
	err := out.answer(object{{"file", path}, {"complete", len(missing) == 0}, {"missing", missing}}, "wrote "+path)
	if err != nil || len(missing) == 0 {
		return err
	}
	return &commandError{code: exitPartial, err: fmt.Errorf("%s is incomplete", path), hint: "the archive is still usable, and its manifest.json lists what is missing"}
}
