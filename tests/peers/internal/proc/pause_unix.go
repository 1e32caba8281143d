//go:build unix

package proc

import "syscall"

// Pause stops a process, without waiting for the signal to take effect.
func Pause(pid int) error { return syscall.Kill(pid, syscall.SIGSTOP) }

// Resume lets a paused process continue.
func Resume(pid int) error { return syscall.Kill(pid, syscall.SIGCONT) }
