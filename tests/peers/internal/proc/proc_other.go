//go:build !linux

package proc

import (
	"errors"
	"time"
)

// CPU needs Linux.
func CPU([]int) (time.Duration, error) { return 0, errors.ErrUnsupported }

// SegmentsBetween needs Linux.
func SegmentsBetween([]int) (uint64, error) { return 0, errors.ErrUnsupported }
