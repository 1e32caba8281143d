//go:build unix

package local

import (
	"errors"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	sigKill   = unix.SIGKILL
	sigPause  = unix.SIGSTOP
	sigResume = unix.SIGCONT
	sigStop   = unix.SIGTERM
)

// Supported returns an error that wraps errors.ErrUnsupported if this platform cannot run nodes.
func Supported() error { return nil }

// spawn starts binary detached from the caller (LO3), its output appended to
// logPath.
func spawn(binary string, args []string, dir, logPath string) (process, error) {
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return process{}, err
	}
	defer log.Close()
	cmd := exec.Command(binary, args...)
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return process{}, err
	}
	pid := cmd.Process.Pid
	// Nobody waits through os/exec: reap does, if the caller still lives when
	// the node dies, and init does otherwise. Until reap runs the pid cannot be
	// given away, so reading its start time now is safe.
	if err := cmd.Process.Release(); err != nil {
		return process{}, err
	}
	return identify(pid)
}

// reap collects the dead process if it is a child of this one, and returns its
// exit code: -1 when a signal ended it or it is not known. final is false if it
// can be collected in a moment only.
func (p process) reap() (code int, final bool) {
	if stat, err := p.stat(); err != nil || stat.state != 'Z' || stat.parent != os.Getpid() {
		return -1, true
	}
	var status unix.WaitStatus
	pid, err := unix.Wait4(p.PID, &status, unix.WNOHANG, nil)
	if err != nil {
		return -1, !errors.Is(err, unix.EINTR)
	}
	return status.ExitStatus(), pid == p.PID
}
