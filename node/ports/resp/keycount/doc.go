// Package keycount estimates the number of keys for INFO, at a cost that depends neither on the keys
// nor on how often it is asked.
//
// Shards do not count their keys, because a put does not read the key that it replaces. Sampling fails
// too, since a hash tag can put most keys into one slot. An Estimator therefore remembers a count for
// each slot, and goes round the slots in bounded steps to renew them. A small keyspace is counted in
// one step. In a large one, the count of each slot is as old as the last visit.
//
// # Goroutines and locks
//
// A step runs in a goroutine of its own, and only one runs at a time. Wait waits for it. The mutex is
// a leaf.
package keycount
