// Package leadersearch is how a node calls the leader of a shard (ADR 0100).
//
// The node's one [Tracker] knows the leaders, and watches every attempt to reach them. It ends an attempt
// whose node has been replaced. Control work uses [Tracker.Call]. Forwarded requests and the steps of
// transactions, which are refused in parts or rebuilt between attempts, drive a [Search] and run each
// attempt under [Tracker.Attempt].
//
// The caller decides whether a request may be sent again. That is always safe after a refusal. After an
// attempt without a response, it is safe only for reads and for writes with a request ID.
//
// # Goroutines and locks
//
// A tracker runs one goroutine while it watches something, and at most one probe per node. It sends
// nothing while attempts are answered promptly. Its mutexes are leaves.
package leadersearch
