package lock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/lockenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/supervise"
)

var errOwnLock = errors.New("an enclosing kvctl lock holds it, so the wait would never end")

// minLockTTL leaves time for a renewal before the grace period would have to begin.
const minLockTTL = 2 * time.Second

type lockFlags struct {
	ttl, grace, wait time.Duration
	waitForever      bool
	value            string
	heldCode         int
	policy           supervise.Policy
}

// Command returns kvctl lock.
func Command(env *cmdenv.Env) *cobra.Command {
	var f lockFlags
	cmd := &cobra.Command{
		Use:   "lock KEY [flags] -- COMMAND [ARG…]",
		Short: "Run a command while holding a lock",
		Long: `Wait for a lock, run a command while renewing the lock, and release it afterwards. Waiters take
turns. You need permission to read and write the key. Processes that outlive the command by a second
are stopped, and its exit code 0 then becomes 1, unless you pass --leave-running.

The command inherits standard input and output and the terminal, and receives the signals that
kvctl gets. Requests to stop also go to its children, unless you pass --graceful.

RINGFORT_LOCK_TOKEN in its environment is the fencing token, which is higher than that of every
earlier holder. RINGFORT_LOCK_KEY and RINGFORT_LOCK_VALUE are the lock's key and value. The command
can use kvctl txn --fenced to write only while the lock is held.

If the lock cannot be renewed, or kvctl is killed or suspended, the command and its children get
SIGTERM, and SIGKILL after --grace. Both are sent before the lock can expire. Only the fencing
token protects against requests that are already in flight, a paused machine or a deleted key.

The exit code is that of the command, or 128+N if signal N ended it. Exit code 16 means that the
lock was lost, whatever the command returned. The command has not run if kvctl reports that the
lock is still held after --wait (13), that the key holds ordinary data or the lock of an enclosing
kvctl lock (4), or that the command cannot be executed (126) or found (127).`,
		Example: `  kvctl lock locks/migrate --ttl 10s -- ./migrate.sh
  kvctl lock locks/report --wait 0 --held-exit-code 0 -- ./report.sh   # skip if it is running`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return exit.Usagef("usage: "+cmd.UseLine(), "kvctl lock takes one KEY, then --, then a command")
			}
			return nil
		},
		ValidArgsFunction: cmdline.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.waitForever = !cmd.Flags().Changed("wait")
			if !cmd.Flags().Changed("grace") {
				f.grace = f.ttl / 5
			}
			if err := f.check(); err != nil {
				return err
			}
			if err := checkExecutable(args[1]); err != nil {
				return err
			}
			return env.WithStream(cmd.Context(), func(c *client.Client) error {
				return runLocked(cmd.Context(), env, c, f, args[0], args[1:])
			})
		},
	}
	cmdline.DurationVar(cmd.Flags(), &f.ttl, "ttl", 15*time.Second, "free the lock this long after its last renewal; at least 2s")
	cmdline.DurationVar(cmd.Flags(), &f.wait, "wait", 0, "give up if the lock is still held after this time; 0 tries once (default: no limit)")
	cmdline.DurationVar(cmd.Flags(), &f.grace, "grace", 0, "time between SIGTERM and SIGKILL, up to a third of the TTL (default: a fifth)")
	cmd.Flags().StringVar(&f.value, "value", "", "description of the holder that others see (default: host name and process ID)")
	cmd.Flags().IntVar(&f.heldCode, "held-exit-code", exit.Condition, "exit `code` if the lock is still held after --wait; 0 also omits the error")
	cmd.Flags().BoolVar(&f.policy.Graceful, "graceful", false, "forward SIGTERM, SIGINT and SIGQUIT only to the command, which stops its own children")
	cmd.Flags().BoolVar(&f.policy.LeaveRunning, "leave-running", false, "let processes such as ssh-agent continue without the lock after the command has finished")
	cmdline.Complete(cmd, "ttl", []string{"10s", "1m"})
	return cmd
}

func (f lockFlags) check() error {
	switch {
	case f.ttl < minLockTTL:
		return exit.Usagef("", "--ttl: %s is less than %s", f.ttl, minLockTTL)
	case f.grace <= 0 || f.grace > f.ttl/3:
		return exit.Usagef("the command must stop before the lock expires, so a longer --grace needs a longer --ttl",
			"--grace: %s must be positive and at most a third of the TTL of %s", f.grace, f.ttl)
	case f.wait < 0:
		return exit.Usagef("omit --wait to wait without a limit", "--wait: %s is negative", f.wait)
	case f.heldCode < 0 || f.heldCode > 255:
		return exit.Usagef("", "--held-exit-code: %d is not between 0 and 255", f.heldCode)
	}
	return nil
}

// acquire takes the lock, and waits for it as long as the flags allow.
func acquire(ctx context.Context, env *cmdenv.Env, c *client.Client, f lockFlags, key string) (*lock.Lease, error) {
	opts := []lock.Option{lock.WithTTL(f.ttl), lock.WithValue(f.value)}
	waiting := ctx
	if !f.waitForever {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, f.wait)
		defer cancel()
	}
	lease, err := lock.TryLock(ctx, c, key, opts...)
	contended := errors.Is(err, lock.ErrHeld) || errors.Is(err, lock.ErrLost)
	if !contended || errors.Is(err, lock.ErrNotALock) || waiting.Err() != nil {
		return lease, err
	}
	if f.waitForever && lockenv.RunsUnder(ctx, env.Getenv, c, key) {
		return nil, fmt.Errorf("lock %q: %w", key, errOwnLock)
	}
	if env.Out.Progress { // cron would mail this
		env.Out.Note("waiting: %v", err)
	}
	lease, err = lock.Lock(waiting, c, key, opts...)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		return lock.TryLock(ctx, c, key, opts...) // tells a held lock from an outage
	}
	return lease, err
}

// notAcquired chooses the outcome for an error of acquire.
func (f lockFlags) notAcquired(err error) error {
	err = fmt.Errorf("the command was not run: %w", err)
	switch {
	case errors.Is(err, errOwnLock):
		return &exit.Error{Code: exit.Conflict, Err: err, Hint: "locks are not reentrant; run the command directly, or pass --wait to wait anyway"}
	case errors.Is(err, lock.ErrNotALock):
		return &exit.Error{Code: exit.Conflict, Err: err, Hint: "give the lock a key of its own, such as locks/NAME"}
	case errors.Is(err, lock.ErrHeld) && f.heldCode == exit.OK:
		return nil
	case errors.Is(err, lock.ErrHeld):
		return &exit.Error{Code: f.heldCode, Err: err, Hint: "allow more time with --wait"}
	case errors.Is(err, client.ErrInDoubt):
		return &exit.Error{Code: exit.OutcomeUnknown, Err: err, Hint: "it is safe to try again"}
	case errors.Is(err, lock.ErrLost):
		return lockLost(err)
	}
	return err
}
