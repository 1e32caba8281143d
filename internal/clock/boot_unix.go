//go:build unix

package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

func sinceBoot() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(bootClock, &ts); err != nil {
		// Every kernel that Go supports has this clock. Without it no age can be trusted.
		panic("clock: clock_gettime: " + err.Error())
	}
	return time.Duration(ts.Nano())
}
