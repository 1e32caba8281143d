// Package ports runs the HTTP and Redis ports of a node. Packages httpapi, console and resp implement
// the protocols.
//
// [Listen] binds the addresses early in the start. [New] builds what the ports share, and
// [Ports.Serve] begins to accept clients. A node without such ports still needs a [Ports]: it serves
// kv.v1.Keyspace, hosts the queues and advisory locks of the shards that it leads, and votes on Sentinel
// masters.
package ports
