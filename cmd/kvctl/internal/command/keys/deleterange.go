package keys

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/internal/kverr"
)

type deleteRangeFlags struct {
	output.Coding
	keyspace.RangeFlags
	jobFlags
	all, yes, dryRun bool
}

func deleteRangeCommand(env *cmdenv.Env) *cobra.Command {
	var f deleteRangeFlags
	cmd := &cobra.Command{
		Use:        "delete-range PREFIX | --from KEY --to KEY | --all",
		SuggestFor: []string{"delprefix", "flushdb", "flushall", "del-range", "clear", "truncate"},
		Short:      "Delete the keys with a prefix or in a range",
		Long: `Delete the keys that start with PREFIX, the keys in the range from --from to --to, or all keys with
--all.

With --yes, the command deletes the keys and prints how many it deleted. With --dry-run, it only
prints how many keys match. If neither is given, it does a dry run when standard input is a terminal
and fails with exit code 2 otherwise. -o json prints {"deleted": …}, or {"keys": …} for a dry run.

The deletion is not atomic. It runs as a job of the cluster, which slows down while other clients
are active. An interrupt, SIGTERM or SIGHUP cancels it. If kvctl dies, loses the cluster or sees no
progress within the timeout, the job continues; see kvctl job. --detach prints the ID of the job
instead of waiting, or {"id": …} in JSON.
After a failover, the count may be too low, and the JSON then has "undercounted": true.

Keys whose data is written after the job has started survive, unless you pass --include-changed.
A new TTL alone does not spare a key, and the command warns of the keys that it has left. The JSON
then has their number in "skipped".

If no job can be started, the command fails. With --include-changed, kvctl deletes the keys itself
instead, unless it has --detach or a rate limit.

After an error or an interrupt, the number of deleted keys is printed to standard error; run the
command again to delete the rest.`,
		Example: `  kvctl delete-range user/17/ --dry-run  # count the matching keys
  kvctl delete-range user/17/ --yes
  kvctl delete-range --from log/2025 --to log/2026 --yes
  kvctl delete-range log/ --yes --detach --rate 5000
  kvctl delete-range --all --yes`,
		Args:                  cmdline.AtMostOne("PREFIX"),
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE:                  func(cmd *cobra.Command, args []string) error { return f.run(cmd, env, args) },
	}
	f.Coding.Register(cmd)
	f.RangeFlags.Register(cmd)
	cmdline.RefuseEmpty(cmd.Flags(), "from", "omit --from to start at the first key")
	cmdline.RefuseEmpty(cmd.Flags(), "to", "omit --to to continue to the last key")
	cmd.Flags().BoolVar(&f.all, "all", false, "select all keys of the database")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "confirm the deletion")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only count the keys (the default at a terminal)")
	f.jobFlags.register(cmd)
	return cmd
}

func (f *deleteRangeFlags) check(cmd *cobra.Command, env *cmdenv.Env, args []string) error {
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
	return nil
}

const everyKeyHint = "use --all to select all keys"

func (f *deleteRangeFlags) run(cmd *cobra.Command, env *cmdenv.Env, args []string) error {
	if err := f.check(cmd, env, args); err != nil {
		return err
	}
	keys, err := f.RangeFlags.Keys(cmd, f.Coding, args)
	if err != nil {
		return err
	}
	f.noYield = cmd.Flags().Changed("rate")
	ctx, stop := interruptOnHangup(cmd.Context(), env)
	defer stop()
	switch {
	case !f.yes:
		return f.count(ctx, env, keys, args)
	case f.detach:
		return f.startDetached(ctx, env, keys)
	}
	job, err := f.deleteKeys(ctx, env, keys)
	if err != nil {
		return err
	}
	if job.Deleted+job.GetSkipped() == 0 && !job.Undercounted {
		keyspace.NotePattern(env.Out, f.Coding, args, everyKeyHint)
	}
	return output.Applied(printDeleted(env.Out, job))
}

// interruptOnHangup treats a closed terminal like SIGTERM, unless kvctl runs under nohup.
func interruptOnHangup(ctx context.Context, env *cmdenv.Env) (_ context.Context, stop func()) {
	if output.Direct(env.Out.Stdout) != os.Stdout || signal.Ignored(syscall.SIGHUP) { // only a process of its own gets signals
		return ctx, func() {}
	}
	signal.Ignore(syscall.SIGPIPE) // a reader such as tee gets the signal too, and kvctl must still cancel
	ctx, interrupt := context.WithCancelCause(ctx)
	hangup, stop := signal.NotifyContext(ctx, syscall.SIGHUP)
	context.AfterFunc(hangup, func() { interrupt(exit.ErrInterrupted) })
	return ctx, stop
}

func printDeleted(out *output.Printer, job *adminv1.DeleteJob) error {
	result := output.Object{{"deleted", job.Deleted}}
	if job.GetSkipped() > 0 {
		out.Note("warning: %s; kvctl delete-range --include-changed deletes such keys too", health.DeleteJobOf(job).Remainder())
		result = append(result, output.Member{"skipped", job.GetSkipped()})
	}
	if job.Undercounted {
		result = append(result, output.Member{"undercounted", true})
	}
	if len(result) == 1 {
		return printNumber(out, "deleted", job.Deleted)
	}
	return out.Result(result, strconv.FormatUint(job.Deleted, 10))
}

func (f *deleteRangeFlags) count(ctx context.Context, env *cmdenv.Env, keys client.Keys, args []string) error {
	return env.WithStream(ctx, func(c *client.Client) error {
		count, err := c.Count(ctx, keys, client.Piecewise())
		if err != nil {
			return err
		}
		if count == 0 {
			keyspace.NotePattern(env.Out, f.Coding, args, everyKeyHint)
		}
		if !f.dryRun {
			env.Out.Note("nothing was deleted: pass --yes to delete these keys")
		}
		return printNumber(env.Out, "keys", count)
	})
}

// jobFlags say how the cluster runs a range delete.
type jobFlags struct {
	detach, noYield, includeChanged bool
	rate                            uint64
}

func (f *jobFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.detach, "detach", false, "start the job, print its ID and exit")
	cmd.Flags().BoolVar(&f.includeChanged, "include-changed", false, "also delete the keys that are written while the job runs, such as queues in use")
	cmd.Flags().Uint64Var(&f.rate, "rate", 0, "delete up to this many `keys` per second instead of yielding to other clients; 0 for full speed")
}

func (f *jobFlags) start(ctx context.Context, j *jobClient, keys client.Keys) (*adminv1.DeleteJob, error) {
	const idLength = 12
	from, to := keys.Bounds()
	return j.start(ctx, strings.ToLower(rand.Text()[:idLength]), &adminv1.DeleteJobSpec{
		Database: j.env.Flags.Database.Number.String(), From: []byte(from), To: []byte(to), Rate: f.rate, NoYield: f.noYield,
		IncludeChanged: f.includeChanged, All: keys == client.All(),
	})
}

func (f *jobFlags) startDetached(ctx context.Context, env *cmdenv.Env, keys client.Keys) error {
	return withJobs(env, func(j *jobClient) error {
		job, err := f.start(ctx, j, keys)
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return j.conclude(interruptJob(ctx, j, job))
		}
		return output.Applied(env.Out.Result(output.Object{{"id", job.Id}}, job.Id))
	})
}

// deleteKeys runs a job to its end. Deleting must remain possible without one, for example while the system
// shard is down, so it otherwise uses the client library. That cannot spare newer writes, so it needs consent.
func (f *jobFlags) deleteKeys(ctx context.Context, env *cmdenv.Env, keys client.Keys) (job *adminv1.DeleteJob, err error) {
	err = withJobs(env, func(j *jobClient) (err error) {
		job, err = f.start(ctx, j, keys)
		switch {
		case err == nil:
			if job, err = j.await(ctx, job); err != nil && ctx.Err() != nil {
				job, err = interruptJob(ctx, j, job)
			}
			return j.conclude(job, err)
		case errors.Is(err, kverr.OutcomeUnknown) || errors.Is(err, kverr.Invalid) || ctx.Err() != nil || f.rate > 0:
			return err
		}
		refusal := err
		switch {
		case f.includeChanged:
		case isTransient(refusal) || errors.Is(refusal, kverr.NoSpace):
			return fmt.Errorf("%w; nothing was deleted: retry, or pass --include-changed to delete without a job, which does not spare newer writes", refusal)
		default:
			return refusal
		}
		return env.WithStream(ctx, func(c *client.Client) (err error) {
			env.Out.Note("kvctl deletes the keys itself, because no job could be started: %v", refusal)
			job = new(adminv1.DeleteJob)
			job.Deleted, err = keyspace.DeleteRange(ctx, env.Out, c, keys)
			return err
		})
	})
	return job, err
}

// interruptJob cancels a job after ctx has ended. Whoever has mistyped a prefix relies on that.
func interruptJob(ctx context.Context, j *jobClient, job *adminv1.DeleteJob) (*adminv1.DeleteJob, error) {
	j.env.Out.Note("canceling delete job %s", job.Id)
	ended, err := callJob(context.WithoutCancel(ctx), j, admin.Conn.CancelDeleteJob, j.request(job.Id))
	if err == nil {
		job = ended
	}
	return job, errors.Join(context.Cause(ctx), err)
}
