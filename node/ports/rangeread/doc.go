// Package rangeread pages scans and streams watches for clients that leave the routing to the node. The
// HTTP port and kv.v1.Keyspace share it, and only encode its results. Package executor authorizes and
// runs the reads.
//
// # Invariants
//
//   - RR1 A cursor is accepted only if a page has issued it.
//   - RR2 No page is older than the first page of its scan, so a watch from that page's position corrects
//     all of them.
//   - RR3 A position is sent only after every change before it.
//   - RR4 A page or a change is charged to the node's client memory for as long as the client can delay it.
//
// # Goroutines and locks
//
// [Watch.Run] has one more goroutine, which it waits for. There are no locks.
package rangeread
