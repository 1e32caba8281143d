//go:build unix

package platform

import (
	"syscall"
	"time"
)

// CPUTime returns the user and system time that this process has used, or 0 if it is unknown.
func CPUTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
