//go:build !unix

package proc

import "errors"

// Pause needs the signals of Unix.
func Pause(int) error { return errors.ErrUnsupported }

// Resume needs the signals of Unix.
func Resume(int) error { return errors.ErrUnsupported }
