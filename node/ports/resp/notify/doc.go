// Package notify turns the delete and expire events of a watch into Redis keyspace notifications (docs/design/ports.md).
//
// Each node has a [Notifier], which serves only the subscribers on that node. A connection is a [Listener]
// for as long as it has a subscription that [Concerns] notifications. Queues and their limits are those of
// package pubsub, and permissions are left to package resp.
//
// # Invariants
//
//   - KN1 A subscription gets each later event once, and those of one key in order, or its connection is
//     dropped. "Later" begins when it is confirmed, or when turning notifications on returns.
//   - KN2 A subscriber learns only of keys that it may read. Package resp provides this.
//   - KN3 A node has one watch while notifications are on and it has a listener, and otherwise none. Writes
//     never do anything for notifications.
//
// # Goroutines and locks
//
// The watch has one goroutine, for which [Notifier.Close] waits, and may have a timer. The notifier's mutex
// is taken before those of package pubsub.
package notify
