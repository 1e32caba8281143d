// Package leadersearch is how a node calls the leader of a shard (docs/design/failures.md).
//
// The node's one [Tracker] knows the leaders, and watches every attempt to reach them. It ends an attempt
// whose node has been replaced. There are three ways to use it:
//
//   - The operations of clients form a [Lane], which [Search.Run] serves on this node or forwards.
//   - Control work uses [Tracker.Call].
//   - The steps of transactions, which are rebuilt between attempts, drive a [Search] themselves, and run
//     each attempt under [Tracker.Attempt].
//
// The caller decides whether a request may be sent again. That is always safe after a refusal. After an
// attempt without a response, it is safe only for reads and for writes with a request ID. [Classify]
// tells the two cases apart for operations and steps, whichever call or stream has carried them.
//
// # Goroutines and locks
//
// A tracker runs one goroutine while it watches something, and at most one probe per node. It sends
// nothing while attempts are answered promptly. Its mutexes are leaves.
//
// # Invariants
//
//   - HN2: a node leaves a replaced leader at once only if the request can be repeated without loss, and
//     otherwise when that leader is silent. A repeated write stays in doubt until a shard decides it.
package leadersearch
