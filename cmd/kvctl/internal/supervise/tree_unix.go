//go:build unix

package supervise

import (
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
)

// process is a row of the system's process table.
type process struct{ id, parent, group int }

// tree consists of the supervisor's descendants and the other members of its process group.
type tree struct {
	cmd        *exec.Cmd
	childless  chan struct{} // closed when the supervisor has no children left
	exited     atomic.Bool   // the command has
	terminated map[int]bool  // the processes that have had SIGTERM
}

func newTree(cmd *exec.Cmd, group int) (*tree, error) {
	if _, err := listProcesses(); err != nil {
		return nil, err
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: group != 0, Pgid: group}
	return &tree{cmd: cmd, childless: make(chan struct{}), terminated: make(map[int]bool)}, bindToSupervisor(cmd)
}

func (t *tree) start() (<-chan int, error) {
	if err := t.cmd.Start(); err != nil {
		return nil, err
	}
	exit := make(chan int, 1)
	go t.reap(exit)
	return exit, nil
}

// reap waits for the command and for the orphans that the supervisor has adopted.
func (t *tree) reap(exit chan<- int) {
	defer close(t.childless)
	for {
		var status syscall.WaitStatus
		switch id, err := syscall.Wait4(-1, &status, 0, nil); {
		case err == syscall.ECHILD:
			return
		case id != t.cmd.Process.Pid:
		case status.Signaled():
			t.exited.Store(true)
			exit <- 128 + int(status.Signal())
		default:
			t.exited.Store(true)
			exit <- status.ExitStatus()
		}
	}
}

// signal sends a signal to all processes. That fails for one that has just exited or belongs to another
// user; gone waits for the latter.
//
// Many programs skip their cleanup after a second request to stop. So only SIGKILL passes a nested
// supervisor, whose own parent forwards the others, and leftovers get no second SIGTERM.
func (t *tree) signal(sig syscall.Signal) {
	ids, err := members(sig == syscall.SIGKILL)
	if err != nil {
		t.signalCommand(sig)
	}
	for _, id := range ids {
		if sig == syscall.SIGTERM {
			if t.terminated[id] && t.exited.Load() {
				continue
			}
			t.terminated[id] = true
		}
		_ = syscall.Kill(id, sig)
	}
}

func (t *tree) signalCommand(sig syscall.Signal) {
	if !t.exited.Load() {
		_ = t.cmd.Process.Signal(sig)
	}
}

func (*tree) detach() bool { return true }

func (t *tree) gone() bool {
	select {
	case <-t.childless:
		ids, err := members(true)
		return err == nil && len(ids) == 0
	default:
		return false
	}
}

// members lists parents before their children, so that a shell is signaled before it can react to
// the death of a child by running its next line. nested includes the processes of other supervisors.
func members(nested bool) ([]int, error) {
	table, err := listProcesses()
	if err != nil {
		return nil, err
	}
	self, children := os.Getpid(), make(map[int][]int)
	for _, p := range table {
		orphanInGroup := p.parent == 1 && p.group == self
		switch {
		case p.id == self:
		case orphanInGroup:
			children[self] = append(children[self], p.id)
		default:
			children[p.parent] = append(children[p.parent], p.id)
		}
	}
	ids := slices.Clone(children[self])
	for i := 0; i < len(ids); i++ {
		if below := children[ids[i]]; len(below) > 0 && (nested || firstArgument(ids[i]) != Argument) {
			ids = append(ids, below...)
		}
	}
	return ids, nil
}
