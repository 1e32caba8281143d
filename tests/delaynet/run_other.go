//go:build !linux

package delaynet

import (
	"errors"
	"os/exec"
	"time"
)

// Run needs Linux.
func Run(*exec.Cmd, time.Duration, Ports) error { return errors.New("a network delay needs Linux") }
