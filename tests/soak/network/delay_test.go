//go:build linux

package network

import (
	"bytes"
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringfort/ringfort/tests/harness"
)

// maxFrames limits the frames in flight in one direction. Further ones wait in the device's queue.
const maxFrames = 4096

type frame struct {
	data []byte
	due  time.Time
}

// addDelayedPair creates two devices that work like a veth pair with a delay. Many kernels lack netem,
// and package delaynet delays only the traffic within one namespace.
func addDelayedPair(t *testing.T, a, b string, delay time.Duration) {
	var relays sync.WaitGroup
	t.Cleanup(relays.Wait)
	taps := []*os.File{openTap(t, a), openTap(t, b)}
	for i, from := range taps {
		frames := make(chan frame, maxFrames)
		relays.Go(func() { readFrames(from, frames, delay) })
		relays.Go(func() { writeFrames(t.Context(), taps[1-i], frames) })
	}
}

func openTap(t *testing.T, name string) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	harness.Check(t, err)
	request, err := unix.NewIfreq(name)
	harness.Check(t, err)
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	harness.Check(t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	tap := os.NewFile(uintptr(fd), name)
	t.Cleanup(func() { harness.Check(t, tap.Close()) })
	return tap
}

func readFrames(tap *os.File, frames chan<- frame, delay time.Duration) {
	defer close(frames)
	buffer := make([]byte, 1<<16)
	for {
		n, err := tap.Read(buffer)
		if err != nil {
			return
		}
		frames <- frame{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}

func writeFrames(ctx context.Context, tap *os.File, frames <-chan frame) {
	for f := range frames {
		harness.Pause(ctx, time.Until(f.due))
		_, _ = tap.Write(f.data) // A device that is down loses the frame.
	}
}
