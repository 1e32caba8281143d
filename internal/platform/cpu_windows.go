package platform

import (
	"time"

	"golang.org/x/sys/windows"
)

// CPUTimes returns the user and system time that this process has used, or 0 if they are unknown.
func CPUTimes() (user, system time.Duration) {
	var created, exited, inKernel, inUser windows.Filetime
	if err := windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &inKernel, &inUser); err != nil {
		return 0, 0
	}
	ticks := func(t windows.Filetime) int64 { return int64(t.HighDateTime)<<32 | int64(t.LowDateTime) }
	const tick = 100 * time.Nanosecond
	return time.Duration(ticks(inUser)) * tick, time.Duration(ticks(inKernel)) * tick
}
