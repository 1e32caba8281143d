// Package etcd is the port that speaks etcd's protocol. docs/design/namespaces.md has the design.
//
// One listener takes gRPC and HTTP/1.1, and hands each connection to the server for its protocol. The JSON
// gateway calls the same handlers as gRPC, through the same interceptors. Those identify the caller, apply
// its limits, put a session into the context, and translate the errors. The services are in subpackages.
//
// # Goroutines
//
// The [Server] owns the accept loop, one goroutine for each connection until its protocol is known, one for
// the handler of each stream, and the supervisor, which ends the streams that must not continue.
package etcd
