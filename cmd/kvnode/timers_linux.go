package main

import (
	"os"
	"syscall"
	"time"
)

// timerSlack is how late the kernel may end a sleep. Go's own timers are no more exact.
const timerSlack = 500 * time.Microsecond

// slackenTimers is for Go's monitor thread, which sleeps for 20 µs at a time while others make
// system calls, as a node always does: that is a tenth of its processor time. It fails in a build
// with cgo, where Go does not know all threads.
func slackenTimers() error {
	if _, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(timerSlack), 0); errno != 0 {
		return os.NewSyscallError("prctl", errno)
	}
	return nil
}
