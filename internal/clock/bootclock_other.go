//go:build unix && !darwin

package clock

import "golang.org/x/sys/unix"

const bootClock = unix.CLOCK_BOOTTIME
