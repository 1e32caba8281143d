//go:build !linux && !darwin

package platform

// Inodes reports no limit, because Windows has no fixed table of files.
func Inodes(string) (free, total uint64, err error) { return 0, 0, nil }
