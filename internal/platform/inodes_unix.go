//go:build linux || darwin

package platform

import (
	"os"
	"syscall"
)

// Inodes returns how many more files the file system of dir can hold, and how many in total. The
// total is 0 if it reports no limit.
func Inodes(dir string) (free, total uint64, err error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return 0, 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return stat.Ffree, stat.Files, nil
}
