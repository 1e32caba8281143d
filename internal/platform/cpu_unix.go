//go:build unix

package platform

import (
	"syscall"
	"time"
)

// CPUTimes returns the user and system time that this process has used, or 0 if they are unknown.
func CPUTimes() (user, system time.Duration) {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0, 0
	}
	return time.Duration(usage.Utime.Nano()), time.Duration(usage.Stime.Nano())
}
