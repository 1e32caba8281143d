package platform

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// pollMillis is how often a blocked read checks its context.
const pollMillis = 100

// read polls before it reads, so that it leaves no goroutine behind.
func read(ctx context.Context, f *os.File, p []byte) (int, error) {
	for ctx.Err() == nil {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLIN}}, pollMillis)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return 0, os.NewSyscallError("poll", err)
		}
		if n > 0 {
			return f.Read(p)
		}
	}
	return 0, context.Cause(ctx)
}
