package shardmap

// A cluster's level says what its nodes may write to each other and to their disks. A build
// reads the data of all levels up to NewestLevel and writes what the cluster's level allows.
// Package feature says what each level enables.
const (
	// FirstLevel is that of data which names no level.
	FirstLevel = 1
	// OldestLevel is the lowest at which this build serves: that of the last release.
	OldestLevel = 9
	// NewestLevel is the highest that this build knows.
	NewestLevel = 10
)
