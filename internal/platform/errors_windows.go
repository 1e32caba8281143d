package platform

import (
	"errors"

	"golang.org/x/sys/windows"
)

// Package syscall defines ECONNREFUSED and ENOSPC for Windows too, but no call returns them.

// IsRefused reports whether a connection failed because nothing listens at the address.
func IsRefused(err error) bool { return errors.Is(err, windows.WSAECONNREFUSED) }

// IsNoSpace reports whether a write failed because the disk or the quota is full.
func IsNoSpace(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) ||
		errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}
