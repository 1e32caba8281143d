package supervise

import (
	"os"
	"os/exec"
	"syscall"
)

type handle = syscall.Handle

var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM}

func executable() (string, error) { return os.Executable() }

func startWithPipes(cmd *exec.Cmd, pipes ...*os.File) error {
	var inherited []handle
	for _, pipe := range pipes {
		h := handle(pipe.Fd())
		if err := syscall.SetHandleInformation(h, syscall.HANDLE_FLAG_INHERIT, syscall.HANDLE_FLAG_INHERIT); err != nil {
			return err
		}
		inherited = append(inherited, h)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{AdditionalInheritedHandles: inherited}
	return cmd.Start()
}

// killOrphans has nothing to do, because the job object ends with the supervisor.
func killOrphans(int) {}

func terminalGroup() int { return 0 }

// sentByTerminal is always true, because a console sends its events to all its processes.
func sentByTerminal(os.Signal) bool { return true }
