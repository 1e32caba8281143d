package platform

import (
	"context"
	"os"
)

// Read reads from a file, pipe or terminal. If ctx ends first, it returns the cause, and
// the caller must not read from f again.
func Read(ctx context.Context, f *os.File, p []byte) (int, error) { return read(ctx, f, p) }

// readInBackground is the portable Read. A blocked read cannot be cancelled, so its
// goroutine has a buffer of its own and remains until input arrives or the process exits.
func readInBackground(ctx context.Context, f *os.File, p []byte) (int, error) {
	var n int
	buffer, done := make([]byte, len(p)), make(chan error, 1)
	go func() {
		var err error
		n, err = f.Read(buffer)
		done <- err
	}()
	select {
	case err := <-done:
		return copy(p, buffer[:n]), err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}
