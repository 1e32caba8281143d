// Package health keeps the client's one record of each node's health (docs/design/failures.md).
//
// Every request tells the [Record] that a response is due, and every byte from the node tells it that the
// node lives. A response stays due when its caller gives up, so calls with short deadlines find a silent
// node as quickly as others. A node that is quiet for too long gets a ping, which it answers even if its
// shards are busy. Without an answer it becomes [Suspect], and then [Silent].
//
// The grade only chooses among nodes. A wrong one costs time, but never correctness.
//
// The package has no goroutine and reads no clock. Times count from any fixed moment.
//
// # Invariants
//
//   - HN3: a response stays due after its call has ended. A node that answers pings is not silent. Lasting
//     slowness causes few pings.
package health
