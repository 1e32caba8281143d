//go:build !linux

package platform

// Windows has no poll(2) for files, and that of macOS does not support devices.
var read = readInBackground
