// Package keepalive serves the owners of ephemeral keys (docs/design/locks.md).
//
// [Service] is kv.v1.Ephemeral, which a client calls on the nodes that have its keys. [Cluster] calls
// it on every node for a client that talks to one node only, as on the HTTP port. Neither keeps any
// state: the timers are in package ephemeral.
//
// EK5: an owner belongs to a user. Nobody else can renew, list or delete its keys by naming it. Only a node
// may act on behalf of another user.
package keepalive
