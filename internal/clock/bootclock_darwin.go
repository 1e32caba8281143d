package clock

import "golang.org/x/sys/unix"

// bootClock advances while a Mac sleeps. Go's monotonic clock, mach_absolute_time, does not.
const bootClock = unix.CLOCK_MONOTONIC_RAW
