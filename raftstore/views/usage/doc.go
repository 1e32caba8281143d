// Package usage estimates how many bytes each storage quota uses in the replicas of one node (docs/design/users.md).
//
// For each quota, a [Meter] keeps a sample of the keys in memory. A key is in it with a probability that is
// proportional to its size, and a hash of the key decides that. A put or delete therefore updates the
// sample without a read, and without the size that the key had before. The meter follows the change
// buffers for this, so the apply loops know nothing of it.
//
// The meter reads the store only to count slots whose changes it has not seen, such as after a start, and
// to measure collections that have changed. Those reads are paced.
//
// For an evicting quota, [Meter.Evict] also finds the keys that expire soonest, and has them deleted.
//
// # Invariants
//
//   - QU4: a replica's usage is reported as complete only if the sample reflects every change up to the
//     reported version, except for changes to collections that still wait to be measured.
//   - QU5: memory is bounded for each quota. Without changes, nothing is read.
//   - QU8: only a key with a TTL that is not protected is evicted, and only if it has not changed
//     since that was checked.
//
// # Goroutines and locks
//
// [Meter.Run] runs in the caller's goroutine. [Meter.Evict] starts and awaits one for each shard.
// Meter.mu is held for one step, which takes milliseconds.
package usage
