package namespace

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/etcdimport"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/kverr"
)

func importCommand(env *cmdenv.Env) *cobra.Command {
	var from sourceFlags
	var quietFor time.Duration
	cmd := &cobra.Command{
		Use:        "import NAME --from ENDPOINTS",
		SuggestFor: []string{"copy", "migrate"},
		Short:      "Copy a live etcd into a new namespace",
		Long: `Copy an etcd of version 3.4 or later: its keys with their revisions, the history since its last
compaction, and its leases, whose TTLs start again. Users and roles are not copied. The source is only
read. NAME must be new or never written. The command needs the permission to grant.

Without --quota, a new namespace gets the largest of the cluster setting namespace-quota, the source's quota
and twice the source's size. If NAME has been removed before, the revisions that it had are compacted, and
the copy continues above them. Its keys keep the source's revisions, so restart the clients of the old one.

The source stays in use while it is copied. Stop its writers when the command asks for that. Once the source
has been unchanged for --quiet-for, the command compares all keys and leases, and opens the namespace.
Then start the clients with their new endpoints.

Exit code 0 means that the namespace equaled the source when it was opened. Exit code 10 means that it did
not, as after a rehearsal with --quiet-for 0 on a busy source. An interrupted import leaves a namespace
that serves nobody, and the same command starts again.

-o json prints name, revision, compact_revision, keys, leases and behind.`,
		Example: `  kvctl namespace import default --from 127.0.0.1:2379
  kvctl namespace import k8s --from https://etcd1:2379 --from-cacert ca.crt --from-cert client.crt --from-key client.key`,
	}
	from.register(cmd)
	cmdline.DurationVar(cmd.Flags(), &quietFor, "quiet-for", 5*time.Second, "how long the source must be unchanged; 0 does not wait for its writers")
	return withLimitFlags(cmd, func(ctx context.Context, name string, limits *adminv1.NamespaceLimits) error {
		source, err := from.source()
		if err != nil {
			return err
		}
		if quietFor < 0 {
			return exit.Usagef("", "--quiet-for cannot be negative")
		}
		source.Dial = env.Cluster.Dial
		shown := &progress{out: env.Out, bar: &output.Bar{}}
		result, err := etcdimport.Run(ctx, etcdimport.Options{
			Source: source, Cluster: env.Cluster, Name: name, Limits: limits, QuietFor: quietFor,
			Timeout: env.TimeoutOr(cmdenv.FailoverTimeout), Progress: shown,
		})
		shown.bar.Finish()
		if err != nil {
			return importFailure(ctx, env.Out, name, result, err)
		}
		return reportImport(env.Out, name, result)
	})
}

func reportImport(out *output.Printer, name string, r etcdimport.Result) error {
	object := output.Object{
		{"name", name}, {"revision", r.Revision}, {"compact_revision", r.Compacted}, {"keys", r.Keys}, {"leases", r.Leases}, {"behind", r.Behind},
	}
	text := fmt.Sprintf("imported and verified namespace %s at revision %d (keys: %d, leases: %d, history from revision %d)",
		name, r.Revision, r.Keys, r.Leases, max(r.Compacted, 1))
	if err := output.Applied(out.Result(object, text)); err != nil {
		return err
	}
	if r.Behind {
		return &exit.Error{
			Code: exit.Differ, Err: fmt.Errorf("the copy is behind: the source has changed since revision %d", r.Revision),
			Hint: fmt.Sprintf("for a cut-over, run kvctl namespace remove %s --yes, import again, and keep the source's writers stopped", name),
		}
	}
	out.Note("the namespace is open; move the clients now, because later writes to the source are not copied")
	return nil
}

// importFailure says what a failed import has left, and what to do next.
func importFailure(ctx context.Context, out *output.Printer, name string, r etcdimport.Result, err error) error {
	failure := &exit.Error{Code: exit.Code(ctx, err), Err: err}
	switch {
	case r.Opened:
		failure.Code = exit.Unverified
		failure.Hint = fmt.Sprintf("namespace %s is open at revision %d, but may be behind; compare that with the source's revision", name, r.Revision)
		return failure
	case errors.Is(err, kverr.OutcomeUnknown):
		failure.Hint = "unless kvctl namespace list shows the namespace as ready, run the command again"
		return failure
	case r.Created:
		out.Note("the import is unfinished, so namespace %s serves nobody; run the command again, or remove the namespace", name)
	case errors.Is(err, kverr.Conflict):
		failure.Hint = "an import never replaces a namespace that has been used; kvctl namespace list shows all namespaces"
	}
	switch _, ofSource := errors.AsType[etcdimport.SourceError](err); {
	case errors.Is(err, etcdimport.ErrDiffers):
		failure.Code = exit.Differ
		failure.Hint = "check that all endpoints belong to one cluster, and that etcdctl endpoint hashkv is equal for them"
	case errors.Is(err, kverr.NoSpace) && !ofSource:
		failure.Hint = "run the command again with a higher --quota, or compact the source first; " +
			"if kvctl namespace list does not show the namespace at its quota, kvctl cluster status shows the full disks"
	case errors.Is(err, kverr.Compacted):
		failure.Hint = "the source is compacted faster than it can be copied; let it compact less often during the import"
	case ofSource:
		failure.Hint = "check --from and the other --from flags; the source's user must be allowed to read all keys and leases"
	case failure.Hint == "":
		return err
	}
	return failure
}

// progress implements etcdimport.Progress with one bar for each phase.
type progress struct {
	out *output.Printer
	bar *output.Bar
}

func (p *progress) Phase(what string) {
	p.bar.Finish()
	p.bar = p.out.NewBar(what, -1, false)
}

func (p *progress) Add(n int) { p.bar.Add(n) }

func (p *progress) Note(format string, args ...any) {
	p.bar.Finish()
	p.out.Note(format, args...)
}
