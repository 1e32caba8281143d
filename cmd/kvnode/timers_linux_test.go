//go:build !cgo

package main

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestTimersAreSlackened(t *testing.T) {
	if err := slackenTimers(); err != nil {
		t.Fatal(err)
	}
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || slack != int(timerSlack) {
		t.Errorf("%d ns: %v", slack, err)
	}
}
