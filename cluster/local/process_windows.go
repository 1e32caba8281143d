package local

import (
	"errors"
	"fmt"
	"syscall"
)

// Supported returns an error that wraps errors.ErrUnsupported if this platform cannot run nodes.
func Supported() error {
	return fmt.Errorf("%w: local clusters need Linux or macOS, because kvnode does not run on Windows; "+
		"run this command in WSL, or connect to a cluster with --endpoints", errors.ErrUnsupported)
}

// At refuses to make a Cluster, so the rest exists only for the package to compile.

const (
	sigKill syscall.Signal = iota
	sigPause
	sigResume
	sigStop
)

var processes processTable

func spawn(string, []string, string, string) (process, error) { return process{}, Supported() }

func (process) reap() (code int, final bool) { return -1, true }
