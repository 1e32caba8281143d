// Package gateway serves gRPC services as JSON over HTTP/1.1, in the forms of etcd's gateway.
//
// It calls the handlers in process, with the context of the HTTP request, so a call keeps the identity of its
// connection. Requests and responses are charged to client memory, and a client must transfer them in time.
//
// A request on a WebSocket may own one goroutine, which notices when its client leaves.
package gateway
