//go:build !cgo

package raftstore

// OffHeapBytes is how much memory a store may hold outside the Go heap: none without cgo.
func (Options) OffHeapBytes() int64 { return 0 }
