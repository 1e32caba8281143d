package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
)

// process identifies one process of one boot of this machine. A pid alone does
// not: the kernel gives it to somebody else later.
type process struct {
	PID        int    `json:"pid,omitempty"`
	StartTicks uint64 `json:"start_ticks,omitempty"` // in the unit of the processTable
	BootID     string `json:"boot_id,omitempty"`
}

// runState is what the kernel says about a process.
type runState int

const (
	gone runState = iota
	running
	paused
)

// processTable is the operating system's list of processes. The variable processes holds
// the implementation for this platform.
type processTable interface {
	// stat describes a process, or returns ErrNotRunning if there is none with this pid.
	stat(pid int) (procStat, error)
	// bootID distinguishes this boot from others, if start times alone do not.
	bootID() (string, error)
	// commands returns the command lines that can be read, by pid.
	commands() map[int][]string
}

type procStat struct {
	state      byte // as ps(1) prints it
	parent     int
	threads    int
	startTicks uint64
}

func (s procStat) runState() runState {
	switch {
	// The first thread may be a zombie while others still hold files, locks and ports.
	case s.state == 'X', s.state == 'Z' && s.threads <= 1:
		return gone
	case s.state == 'T':
		return paused
	}
	return running
}

// identify reads what distinguishes a living process from a later one.
func identify(pid int) (process, error) {
	stat, err := processes.stat(pid)
	if err != nil {
		return process{}, err
	}
	boot, err := processes.bootID()
	return process{PID: pid, StartTicks: stat.startTicks, BootID: boot}, err
}

// stat describes the process. It returns ErrNotRunning if the pid is unused or reused.
func (p process) stat() (procStat, error) {
	if p.PID <= 0 {
		return procStat{}, ErrNotRunning
	}
	stat, err := processes.stat(p.PID)
	if err != nil {
		return procStat{}, err
	}
	boot, err := processes.bootID()
	if err == nil && (boot != p.BootID || stat.startTicks != p.StartTicks) {
		err = ErrNotRunning
	}
	return stat, err
}

// look returns the state of the process. One that cannot be inspected counts as running,
// so that its data is not deleted and no second node is started on it.
func (p process) look() runState {
	stat, err := p.stat()
	switch {
	case errors.Is(err, ErrNotRunning):
		return gone
	case err != nil:
		return running
	}
	return stat.runState()
}

// signal sends sig if the process still is the one that was started (LO1), and returns
// ErrNotRunning otherwise.
func (p process) signal(sig syscall.Signal) error {
	// On Linux the handle is a pidfd, which pins the process before its identity is checked.
	handle, err := os.FindProcess(p.PID)
	if err != nil {
		return err
	}
	defer handle.Release()
	stat, err := p.stat()
	if err != nil {
		return err
	}
	if stat.runState() == gone {
		return ErrNotRunning
	}
	if err = handle.Signal(sig); errors.Is(err, os.ErrProcessDone) {
		return ErrNotRunning
	}
	return err
}

// findOrphan looks for a living process whose command line says that it is the
// node on dataDir: one that was started by a caller that died before it wrote
// cluster.json (LO2).
func findOrphan(name, dataDir string) (p process, args []string, found bool) {
	for pid, args := range processes.commands() {
		if flagValue(args, "--name") != name || flagValue(args, "--data-dir") != dataDir {
			continue
		}
		if p, err := identify(pid); err == nil && p.look() != gone {
			return p, args, true
		}
	}
	return process{}, nil, false
}

func flagValue(args []string, flag string) string {
	for i := 0; i+1 < len(args); i++ {
		if args[i] == flag {
			return args[i+1]
		}
	}
	return ""
}

// NodeError says which node something failed for.
type NodeError struct {
	Node string
	Err  error
}

func (e *NodeError) Error() string {
	if died, ok := e.Err.(*StartError); ok {
		return died.Error() // which names the node
	}
	return fmt.Sprintf("%s: %v", e.Node, e.Err)
}

// Unwrap returns the cause.
func (e *NodeError) Unwrap() error { return e.Err }

// NodeErrors finds every *NodeError in err: what was asked for has been done to
// the nodes that none of them names.
func NodeErrors(err error) []*NodeError { return allOf[*NodeError](err) }

// allOf finds every error of a type in err.
func allOf[T error](err error) (all []T) {
	if e, is := err.(T); is {
		return []T{e}
	}
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			all = append(all, allOf[T](part)...)
		}
	case interface{ Unwrap() error }:
		return allOf[T](e.Unwrap())
	}
	return all
}

// Kill ends nodes as a crash would, with SIGKILL, and returns when they are
// gone. With no name it kills all, as nearly at once as it can. A node that
// does not run is an error (ErrNotRunning), after the others were killed; like
// those of Pause and Resume it consists of *NodeError (see NodeErrors).
func (c *Cluster) Kill(ctx context.Context, names ...string) error {
	return c.signalAndWait(ctx, sigKill, names, gone)
}

// Pause stops nodes in their tracks with SIGSTOP: they hold their sockets and
// locks and answer nothing. It returns when the kernel says they stand still.
func (c *Cluster) Pause(ctx context.Context, names ...string) error {
	return c.signalAndWait(ctx, sigPause, names, paused)
}

// Resume lets paused nodes go on, with SIGCONT. A node that runs is left as it is,
// which is an error (ErrNotPaused), after the others were resumed.
func (c *Cluster) Resume(ctx context.Context, names ...string) error {
	return c.signalAndWait(ctx, sigResume, names, running)
}

func (c *Cluster) signalAndWait(ctx context.Context, sig syscall.Signal, names []string, want runState) error {
	_, nodes, err := c.loadChosen(names)
	if err != nil {
		return err
	}
	var failed error
	var reached []*nodeState
	for _, n := range nodes {
		if sig == sigResume && n.Process.look() == running {
			failed = errors.Join(failed, &NodeError{Node: n.Name, Err: ErrNotPaused})
			continue
		}
		if err := n.Process.signal(sig); err != nil {
			failed = errors.Join(failed, &NodeError{Node: n.Name, Err: err})
			continue
		}
		reached = append(reached, n)
	}
	for _, n := range reached {
		failed = errors.Join(failed, n.await(ctx, want))
	}
	return failed
}

// await waits until the node's process is in the given state, collecting it if
// it was a child of this process.
func (n *nodeState) await(ctx context.Context, want runState) error {
	err := poll(ctx, func() (bool, error) {
		now := n.Process.look()
		if now == gone {
			n.Process.reap()
		}
		if now == gone && want != gone {
			return false, &NodeError{Node: n.Name, Err: fmt.Errorf("%w anymore", ErrNotRunning)}
		}
		return now == want, nil
	})
	if err != nil && ctx.Err() != nil {
		return &NodeError{Node: n.Name, Err: fmt.Errorf("the signal had no effect on pid %d: %w", n.Process.PID, err)}
	}
	return err
}
