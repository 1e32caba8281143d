// Package popcredit recognizes the write with which a worker saves the job that it has just popped, so that a
// low disk can admit the two requests as one move. Celery sends them on different connections. ADR 0091 has
// the design.
//
// # Invariants
//
//   - AD8 A pop pays for at most one write. That write is from the same user, contains the element, and is
//     hardly larger.
//
// The package starts no goroutines, and its lock is a leaf.
package popcredit
