// Package auth checks the permissions of every call to a node.
//
// A [Guard] identifies the caller by a certificate or a token, asks package access for a decision,
// applies the user's limits and writes the audit log. The gRPC servers, the HTTP and Redis ports, the
// console and the admin listener all use the same guard.
//
// A [Table] is the node's copy of the users and roles, which it saves for the next start.
// [AccessService] changes the original in the system shard and sends it to all nodes.
package auth
