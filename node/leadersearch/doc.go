// Package leadersearch decides how a node looks for the leader of a shard on behalf of a request: which
// node to ask next, how long to wait for its response, and how long to pause after a refusal. Unary
// calls, the HTTP and Redis ports and the steps of transactions all use it.
//
// The caller decides whether a request may be sent again. That is always safe after a refusal. After an
// attempt without a response, it is safe only for reads and for writes with a request ID.
package leadersearch
