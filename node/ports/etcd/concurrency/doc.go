// Package concurrency serves etcd's services Lock and Election, on top of KV, Lease and Watch.
//
// Both keep a queue: the keys NAME/LEASE, with the lease in hexadecimal, in the order of their creation. The
// oldest key holds the lock or leads. etcd's clients write the same keys, so they can share a queue with
// callers of these services.
//
// The definitions of the services are in etcd's server module, which Ringfort does not require. The messages
// are therefore described at run time. They are not registered, so a program may also link that module.
//
// The package keeps no state and starts no goroutines.
package concurrency
