// Package quotas decides which storage quotas are exceeded, and serves admin.v1.Quotas (docs/design/users.md).
//
// Every node measures its own replicas with a usage.Meter. It sends the results to the collector, which is
// the first node of the shard map that answers, and gets the cluster's totals in return. From those and
// the limits in its map, it tells its data service which quotas refuse writes. None of this needs the
// system shard. Without quotas, nothing is measured or sent.
//
// While a quota evicts, each node removes its part of the surplus after an exchange, and then renews the
// credit that its writers have used. Writers that use it up quickly cause more exchanges.
//
// # Invariants
//
//   - QU6: a total counts each slot at most once. If it lacks one, it is marked as incomplete.
//   - QU7: a quota refuses writes only on the basis of measurements that are less than a minute old.
//   - QU9: an evicting quota refuses writes only if no node has keys to evict. Writers wait instead, briefly,
//     before they add more than a twentieth of the limit beyond the last measurement.
//
// # Goroutines and locks
//
// [Service.Run] runs in the caller's goroutine, and starts and awaits two more. Service.mu is a leaf.
package quotas
