package cli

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
	"github.com/ringfort/ringfort/cmd/kvctl/internal/supervise"
)

// childExit passes on the exit code of another program. kvctl prints nothing for it.
type childExit int

func (e childExit) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// checkExecutable finds a mistake in the command's name before any time is spent on waiting.
func checkExecutable(name string) error {
	switch _, err := exec.LookPath(name); {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return &commandError{code: exitNoCommand, err: err, hint: "give the command's full path; for shell syntax, use -- sh -c '…'"}
	case err != nil:
		return &commandError{code: exitCannotExecute, err: err}
	}
	return nil
}

// runLocked acquires the lock, runs the command and releases the lock.
func runLocked(ctx context.Context, env *Env, c *client.Client, f lockFlags, key string, command []string) error {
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
		Args: command, Stdin: env.stdin, Stdout: env.out.stdout, Stderr: env.out.stderr, Grace: f.grace, Signals: signals,
		Policy: f.policy, Env: lockEnvironment(env, key, lease),
	}, lease)
	if err != nil {
		return &commandError{code: exitOther, err: err, hint: "the lock is left to expire; check that none of the command's processes is still running"}
	}
	switch lost := release(ctx, env, lease, f); {
	case lost != nil:
		return lockLost(lost)
	case result.Expired:
		return lockLost(fmt.Errorf("%w: %q: it was not renewed in time, so the command was stopped", lock.ErrLost, key))
	case result.StartFailure != "":
		return &commandError{code: exitCannotExecute, err: errors.New(result.StartFailure), hint: "a script needs a #! line that names an installed interpreter"}
	case result.Leftovers && result.Code == exitOK:
		return &commandError{code: exitOther, hint: "have the command wait for its background processes, or pass --leave-running if they need no lock",
			err: errors.New("the command left processes running, which were stopped, so their work may be incomplete")}
	case result.Leftovers:
		env.out.note("warning: the command left processes running, which were stopped before the lock was released")
	}
	return childExit(result.Code)
}

// release unlocks, and returns an error only if the lock had been lost. A command that finished under
// the lock has not failed just because the key remains.
func release(ctx context.Context, env *Env, lease *lock.Lease, f lockFlags) (lost error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(env.timeout, f.ttl/3))
	defer cancel()
	lost = lease.Err()
	switch err := lease.Unlock(ctx); {
	case errors.Is(err, lock.ErrLost):
		return err
	case err != nil && lost == nil:
		env.out.note("warning: could not release %v", err)
	}
	return lost
}

func lockLost(err error) error {
	return &commandError{code: exitLost, err: err, hint: "the command's work may be incomplete; a longer --ttl tolerates longer outages"}
}
