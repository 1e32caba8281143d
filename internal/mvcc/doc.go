// Package mvcc is the store of one etcd namespace: keys with their earlier revisions, transactions,
// leases and compaction, as etcd 3.7 defines them. docs/design/namespaces.md has the design.
//
// A namespace is a small [State] and an ordered set of [Records], whose layout is in records.go. Package
// collection stores both as one collection, and calls [Run] for each [Request]: in the apply loop for a
// write, and on a view of the database for a read. Requests and responses have an encoding of their own,
// so neither the log nor the Go client depends on etcd's modules.
//
// # Invariants
//
//   - NS1 The response and the changes of a request depend only on the namespace, the request and the
//     time that the caller passes. Like the limits in this package, they are part of the log format.
//   - NS2 A revision becomes visible as a whole, also if it takes many steps to write, and stays
//     readable until it is compacted.
//   - NS3 Every request but a [Txn] does a bounded amount of work. A larger job continues in further
//     requests, or in [Purge].
//   - NS4 A namespace that may have lost writes serves nothing until it has a revision above all that it
//     can have given out, and has compacted the earlier ones.
//   - NS5 A purge changes no response but the size.
//   - NS6 The term of a namespace rises with the first write of each leader, and after a loss of writes. It
//     never falls, not even for a new namespace of the same name. Package collection keeps it.
//   - NS7 A namespace begins above all revisions of a removed one with its name, and has compacted them.
//
// The package does no I/O of its own and starts no goroutines.
package mvcc
