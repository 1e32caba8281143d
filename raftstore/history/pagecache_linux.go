package history

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// dropFromPageCache frees the kernel's copy of a synced file. History is as large as all recent
// writes and rarely read, so it would displace the tables that gets need.
func dropFromPageCache(f vfs.File) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED) // it is only advice
	}
}
