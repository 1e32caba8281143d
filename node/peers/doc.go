// Package peers knows where the other nodes are and keeps one connection to each. A [Caller] makes
// unary calls on them, and package fanout calls many nodes. Streams send through an [Outbox], and
// detect a silent peer with [Receive].
//
// It does not decide who is a member: addresses come from gossip, from hellos, from the shard
// map and from a plan, in that order of trust, since gossip is the first to know where
// a restarted node is. All are hints; every RPC carries the cluster's id and the other
// side checks it.
//
// The caller fills the AddressTable, regularly calls Pool.ForgetNodes, closes the Pool after all
// its users, and never closes a connection itself.
//
// At the bounds: connections are at most one per address known, and addresses
// are bounded by gossip's view and the map. A node whose address changed gets a
// new connection; what was under way on the old one fails. So does a node whose address has led to
// somebody else. One goroutine per connection checks that, and Pool.Close waits for it.
//
// Locks: AddressTable.mu and Outbox.mu are leaves, and Pool.mu comes before AddressTable.mu. Nothing is
// dialed under them.
package peers
