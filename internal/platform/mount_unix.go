//go:build unix

package platform

import (
	"path/filepath"
	"syscall"
)

// MountPoint returns the nearest directory at or above path that is on another device than its parent.
// The path need not exist. The result is empty for the root file system, and if it is unknown.
func MountPoint(path string) string {
	path, err := filepath.Abs(path)
	for ; err == nil && path != "/"; path = filepath.Dir(path) {
		var dir, parent syscall.Stat_t
		if syscall.Stat(path, &dir) == nil && syscall.Stat(filepath.Dir(path), &parent) == nil && dir.Dev != parent.Dev {
			return path
		}
	}
	return ""
}
