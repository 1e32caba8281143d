//go:build !linux

package proc

import (
	"errors"
	"time"
)

// CPU needs Linux.
func CPU([]int) (time.Duration, error) { return 0, errors.ErrUnsupported }
