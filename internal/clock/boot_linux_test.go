package clock

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// CLOCK_BOOTTIME differs from the monotonic clock only after a suspend. To imitate one, run the
// test with -exec 'unshare --time --boottime 3600'.
func TestBootCountsSuspend(t *testing.T) {
	read := func() time.Duration {
		var ts unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
			t.Fatal(err)
		}
		return time.Duration(ts.Nano())
	}
	if before, boot, after := read(), NewSystem().Boot(), read(); boot < before || boot > after {
		t.Errorf("Boot is %v, which is not between the kernel's readings %v and %v", boot, before, after)
	}
}
