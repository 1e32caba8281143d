// Package watchmux carries all watches that a client has on one node over one Watches stream.
//
// A [Mux] opens the stream for its first [Subscription] and closes it shortly after the last. It
// hands each event to the [Sink] of every subscription that the event names. It does not retry, buffer
// or choose nodes; package client does that.
//
// Progress is not handed out, because that would wake every watch every second. The stream stores
// it in the [Feed] of the shard, where a watch reads it when it needs its position.
//
// # Goroutines and locks
//
// A stream has a reader and a writer. The reader calls the sinks without holding a lock, so a sink
// may use its subscription, but it must not block: all watches of the node would wait.
package watchmux
