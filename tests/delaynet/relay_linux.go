package delaynet

import (
	"bytes"
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxPacket = 9000
	// maxQueued bounds the packets in flight. Further ones are dropped, as by a router.
	maxQueued = 1 << 14
	// idlePoll is how soon an idle relay notices that it should stop.
	idlePoll = 100 * time.Millisecond
)

type packet struct {
	data []byte
	due  time.Time
}

// relay writes each packet back to the device after the delay, until ctx ends. It waits in ppoll, because
// Go's timers can be a millisecond late.
func relay(ctx context.Context, tun int, delay time.Duration) error {
	// A network does not wait for a busy processor. Without the permission, packets are merely later.
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1, Flags: unix.SCHED_FLAG_RESET_ON_FORK}, 0)
	var queue []packet
	for buffer := make([]byte, maxPacket); ctx.Err() == nil; {
		for ; len(queue) > 0 && time.Until(queue[0].due) <= 0; queue = queue[1:] {
			if _, err := unix.Write(tun, queue[0].data); err != nil {
				return err
			}
		}
		n, err := unix.Read(tun, buffer)
		if errors.Is(err, unix.EAGAIN) {
			err = await(tun, queue)
		} else if err == nil && len(queue) < maxQueued {
			queue = append(queue, packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)})
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
	}
	return nil
}

// await returns when a packet has arrived or is due.
func await(tun int, queue []packet) error {
	wait := idlePoll
	if len(queue) > 0 {
		wait = max(time.Until(queue[0].due), 0)
	}
	timeout := unix.NsecToTimespec(wait.Nanoseconds())
	_, err := unix.Ppoll([]unix.PollFd{{Fd: int32(tun), Events: unix.POLLIN}}, &timeout, nil)
	return err
}
