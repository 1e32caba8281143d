package lock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/lockenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/supervise"
)

// checkExecutable finds a mistake in the command's name before any time is spent on waiting.
func checkExecutable(name string) error {
	switch _, err := exec.LookPath(name); {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return &exit.Error{Code: exit.NoCommand, Err: err, Hint: "give the command's full path; for shell syntax, use -- sh -c '…'"}
	case err != nil:
		return &exit.Error{Code: exit.CannotExecute, Err: err}
	}
	return nil
}

// runLocked acquires the lock, runs the command and releases the lock.
func runLocked(ctx context.Context, env *cmdenv.Env, c *client.Client, f lockFlags, key string, command []string) error {
	// An interrupt that comes too late to cancel the wait must reach the command.
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	lease, err := acquire(ctx, env, c, f, key)
	if err != nil {
		return f.notAcquired(err)
	}
	if ctx.Err() != nil {
		return f.notAcquired(errors.Join(ctx.Err(), release(ctx, env, lease, f)))
	}
	result, err := supervise.Run(supervise.Command{
		Args: command, Stdin: env.Stdin, Stdout: output.Direct(env.Out.Stdout), Stderr: output.Direct(env.Out.Stderr),
		Grace: f.grace, Signals: signals, Policy: f.policy, Env: lockenv.Variables(env, key, lease),
	}, lease)
	if err != nil {
		return &exit.Error{Code: exit.Other, Err: err, Hint: "the lock is left to expire; check that none of the command's processes is still running"}
	}
	switch lost := release(ctx, env, lease, f); {
	case lost != nil:
		return lockLost(lost)
	case result.Expired:
		return lockLost(fmt.Errorf("%w: %q: it was not renewed in time, so the command was stopped", lock.ErrLost, key))
	case result.StartFailure != "":
		return &exit.Error{Code: exit.CannotExecute, Err: errors.New(result.StartFailure), Hint: "a script needs a #! line that names an installed interpreter"}
	case result.Leftovers && result.Code == exit.OK:
		return &exit.Error{Code: exit.Other, Hint: "have the command wait for its background processes, or pass --leave-running if they need no lock",
			Err: errors.New("the command left processes running, which were stopped, so their work may be incomplete")}
	case result.Leftovers:
		env.Out.Note("warning: the command left processes running, which were stopped before the lock was released")
	}
	return exit.ChildCode(result.Code)
}

// release unlocks, and returns an error only if the lock had been lost. A command that finished under
// the lock has not failed just because the key remains.
func release(ctx context.Context, env *cmdenv.Env, lease *lock.Lease, f lockFlags) (lost error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(env.Timeout, f.ttl/3))
	defer cancel()
	lost = lease.Err()
	switch err := lease.Unlock(ctx); {
	case errors.Is(err, lock.ErrLost):
		return err
	case err != nil && lost == nil:
		env.Out.Note("warning: could not release %v", err)
	}
	return lost
}

func lockLost(err error) error {
	return &exit.Error{Code: exit.Lost, Err: err, Hint: "the command's work may be incomplete; a longer --ttl tolerates longer outages"}
}
