//go:build unix

package supervise

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

type handle = int

var forwardedSignals = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2}

// startWithPipes starts the supervisor in its own process group, out of reach of a signal that kills
// or suspends this one. The pipes keep their numbers, because ExtraFiles would replace descriptors
// that the user has opened for the command.
func startWithPipes(cmd *exec.Cmd, pipes ...*os.File) error {
	for _, pipe := range pipes {
		if _, err := unix.FcntlInt(pipe.Fd(), unix.F_SETFD, 0); err != nil {
			return err
		}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd.Start()
}

// killOrphans kills the process group of a supervisor that has failed. The group may be empty.
func killOrphans(supervisor int) { _ = unix.Kill(-supervisor, unix.SIGKILL) }

// terminalGroup returns this process's group if it has a controlling terminal, and otherwise 0. The
// command must be in that group to read from the terminal and to take part in job control.
func terminalGroup() int {
	if _, err := foregroundGroup(); err != nil {
		return 0
	}
	return syscall.Getpgrp()
}

// sentByTerminal reports whether a signal presumably comes from the keyboard, in which case the
// command has received it too. Many programs skip their cleanup after a second interrupt.
func sentByTerminal(sig os.Signal) bool {
	if sig != unix.SIGINT && sig != unix.SIGQUIT {
		return false
	}
	group, err := foregroundGroup()
	return err == nil && group == syscall.Getpgrp()
}

func foregroundGroup() (int, error) {
	tty, err := os.Open("/dev/tty")
	if err != nil {
		return 0, err
	}
	defer tty.Close()
	return unix.IoctlGetInt(int(tty.Fd()), unix.TIOCGPGRP)
}
