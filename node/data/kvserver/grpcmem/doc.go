// Package grpcmem charges the buffers inside gRPC to a pool of client memory.
//
// gRPC's Send returns once a message is queued. The message then stays in memory until the client grants
// it flow control credit, even after its call has ended, and a server can free it only by closing the
// connection. A server that is built with [Credentials] and [Codec], and whose services are registered
// through [Registrar], charges each such message until gRPC frees it, and closes the connection of a
// client that does not read in time.
//
// Likewise, gRPC buffers a request whole before any handler sees it. The connection therefore follows the
// HTTP/2 frames that pass through it, charges incomplete requests, and stops reading while a large one has
// no room.
//
// # Goroutines and locks
//
// The package starts no goroutines. Its locks are taken in this order: the streams of a connection, its
// messages, their wait.
package grpcmem
