package supervise

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// pollInterval is how often both processes check the lease. A timer for the deadline alone would be
// late after the machine has been suspended.
const pollInterval = 50 * time.Millisecond

// Lease is the permission to run.
type Lease interface {
	// Context is canceled if the lease ends early.
	Context() context.Context
	// ValidUntil is the reading of the machine's boot clock at which the lease ends.
	ValidUntil() time.Duration
}

// Command is a program to run under a lease.
type Command struct {
	Args           []string // the program's name comes first
	Env            []string // in addition to this process's environment
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Grace is the time between SIGTERM and SIGKILL.
	Grace  time.Duration
	Policy Policy
	// Signals is a buffered channel of signals for the command. Run subscribes it to all that can be
	// forwarded. The caller may subscribe it earlier, and must call signal.Stop.
	Signals chan os.Signal
}

// Run runs the command and returns when all its processes have exited. After an error, some of them
// may still be running.
func Run(c Command, lease Lease) (Result, error) {
	catchSignals(c.Signals)
	s, err := startSupervisor(c)
	if err != nil {
		return Result{}, fmt.Errorf("start the supervisor process: %w", err)
	}
	defer s.results.Close()
	defer s.orders.Close()
	exited := make(chan error, 1)
	go func() { exited <- s.cmd.Wait() }()

	deadline, ended := lease.ValidUntil(), lease.Context().Done()
	s.send(plan{Deadline: deadline, Grace: c.Grace, Group: terminalGroup(), Policy: c.Policy})
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		select {
		case <-poll.C:
			if renewed := lease.ValidUntil(); renewed != deadline {
				deadline = renewed
				s.send(order{Deadline: deadline})
			}
		case sig := <-c.Signals:
			s.send(order{Deadline: deadline, Signal: sig.(syscall.Signal), Delivered: sentByTerminal(sig)})
		case <-ended:
			ended = nil
			s.orders.Close()
		case err := <-exited:
			return s.result(err)
		}
	}
}

// catchSignals leaves ignored signals alone, so that the command inherits the effect of nohup.
func catchSignals(to chan<- os.Signal) {
	for _, sig := range forwardedSignals {
		if !signal.Ignored(sig) {
			signal.Notify(to, sig)
		}
	}
}

// supervisor is the second process, as the first one sees it.
type supervisor struct {
	cmd             *exec.Cmd
	orders, results *os.File
}

func startSupervisor(c Command) (*supervisor, error) {
	self, err := executable()
	if err != nil {
		return nil, err
	}
	theirOrders, orders, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirOrders.Close()
	results, theirResults, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, orders.Close())
	}
	defer theirResults.Close()
	cmd := &exec.Cmd{
		Path:  self,
		Args:  append([]string{os.Args[0], Argument, fmt.Sprint(theirOrders.Fd()), fmt.Sprint(theirResults.Fd())}, c.Args...),
		Env:   append(os.Environ(), c.Env...),
		Stdin: c.Stdin, Stdout: c.Stdout, Stderr: c.Stderr,
	}
	if err := startWithPipes(cmd, theirOrders, theirResults); err != nil {
		return nil, errors.Join(err, orders.Close(), results.Close())
	}
	return &supervisor{cmd: cmd, orders: orders, results: results}, nil
}

// send can fail only if the supervisor has exited or has been told to stop. The result covers both.
func (s *supervisor) send(message any) { _ = json.NewEncoder(s.orders).Encode(message) }

// result reads the report of a supervisor that has exited.
func (s *supervisor) result(exit error) (r Result, err error) {
	if exit != nil {
		killOrphans(s.cmd.Process.Pid)
		return r, fmt.Errorf("the supervisor process failed: %w", exit)
	}
	if err := json.NewDecoder(s.results).Decode(&r); err != nil {
		return r, fmt.Errorf("read the result of the supervisor process: %w", err)
	}
	return r, nil
}
