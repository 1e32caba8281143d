// Package revisions checks what the clients of one etcd namespace were told.
//
// Revisions give the serial order, so the checker needs no search, and its cost is linear in the history
// and in the keys that the requests cover. It takes the log of revisions from a watcher of all keys, but does
// not trust it: no revision may be missing, and each must be exactly the effect of one write or of the end of
// one lease. Its model shares no code with package mvcc.
//
// The rules are:
//
//   - An acknowledged request has the response and the events that the model gives it at its revision.
//   - A write with an unknown outcome has at most one revision, and a refused write has none.
//   - No request or watch is behind a revision that anybody knew before its call, except a serializable read.
//   - A watch gets exactly the events up to its progress, in whole revisions.
//   - A refusal or a cancellation has its reason, such as a compaction that was requested before.
//   - The keys of a lease go in one revision, and not before its TTL has passed since the last acknowledged
//     renewal was sent, unless it was revoked.
//
// The model covers what package etcdload sends. It knows no sorting, nested transactions or fragments,
// which need no faults to be tested. It needs a unique value in each put, and a unique ID in each grant.
package revisions
