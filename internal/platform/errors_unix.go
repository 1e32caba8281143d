//go:build unix

package platform

import (
	"errors"
	"syscall"
)

// IsRefused reports whether a connection failed because nothing listens at the address.
func IsRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// IsNoSpace reports whether a write failed because the disk or the quota is full.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
