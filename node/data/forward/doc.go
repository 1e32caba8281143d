// Package forward carries operations and transaction steps to the node that leads their shard.
//
// [Client] is the sending end, for the data service and for the executor of the HTTP and Redis ports.
// Its errors tell whether a request may have arrived. [Server] is the receiving end, which serves a
// request with the permissions of the user who made it.
package forward
