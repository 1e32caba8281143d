// Package etcddiff sends seeded random requests to a server of etcd's protocol. Each request depends only
// on the seed and on the earlier responses, so two new servers that behave alike yield equal exchanges.
//
// make etcd-diff compares a namespace with etcd in this way. The gate has no etcd, and compares a short run
// with the digests in this package, which make etcd-diff checks and can record again.
//
// # What is not compared
//
//   - The IDs of the cluster and the member, the term, and a lease ID that the server chooses.
//   - The order of keys that a sort finds equal, in a range of more than 12 keys.
//   - The order of leases, and of the keys of a lease. The remaining time of a lease is rounded up.
//   - How a RangeStream or a watch groups its items. Only fragments may divide a revision.
//   - When a progress request is answered. It is repeated until the answer has the current revision.
//
// # What is not sent
//
//   - A transaction that deletes all keys from one on, and also has a put with ignore_value or
//     ignore_lease. It can crash etcd 3.7.5.
//   - A RangeStream of several keys with a sort target but no order. etcd sorts each chunk and continues
//     after its last key, so it repeats keys.
//   - A compaction or a cancellation while a watcher lags, because the outcome depends on timing.
//   - A serializable read of a revision that was compacted after the last write. A follower may serve it.
//   - Requests beyond the limits that only a namespace has.
package etcddiff
