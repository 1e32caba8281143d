//go:build !linux

package history

import "github.com/cockroachdb/pebble/v2/vfs"

func dropFromPageCache(vfs.File) {}
