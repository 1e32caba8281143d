// Package reclaim finds the records of collections that are gone, so that a leader can propose their
// removal. It only affects when space is freed: the state machine checks every proposal (RS5).
//
// The apply loop reports the markers that it writes. A slow audit of all owner records finds the rest:
// collections that a plain put or delete has replaced, and markers from before a restart, merge or snapshot.
//
// The package starts no goroutines. Its lock is a leaf, and is not held while the store is read.
package reclaim
