package supervise

import (
	"syscall"
	"time"
)

// Argument is the first argument of a supervisor. A program that calls [Run] must recognize it and
// pass the remaining arguments to [Main].
const Argument = "__supervise"

// plan is the first message to the supervisor. Deadlines are readings of the boot clock, which all
// processes share, so a message that is delayed cannot extend the lease.
type plan struct {
	Deadline time.Duration
	Grace    time.Duration
	Group    int // the process group for the command, or 0 for that of the supervisor
	Policy
}

// Policy says how the command's other processes are treated while the lease lasts. It has no effect on
// how they are stopped when the lease ends.
type Policy struct {
	// Graceful forwards a request to stop to the command alone.
	Graceful bool
	// LeaveRunning lets processes outlive a command that has exited without being asked to.
	LeaveRunning bool
}

// order is any later message. The end of the pipe tells the supervisor to stop the command.
type order struct {
	Deadline  time.Duration
	Signal    syscall.Signal // to forward, or 0
	Delivered bool           // the terminal has already sent Signal to the command
}

// Result describes how a command has ended.
type Result struct {
	// Code is the exit code as a shell reports it, which is 128+N after signal N.
	Code int
	// StartFailure is the reason why the command could not be executed, if any.
	StartFailure string
	// Expired means that the command was stopped, or never started, because the lease was ending.
	Expired bool
	// Leftovers means that the command exited and left processes behind that had to be stopped.
	Leftovers bool
}
