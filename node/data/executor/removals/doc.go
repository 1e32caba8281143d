// Package removals recognizes the write with which a worker saves again what it has just removed, so that an
// exceeded quota or a low disk can admit the two requests as one move. They may arrive on any connections and
// nodes, and name any shards. docs/design/collections.md has the design.
//
// Each node notes the removals that it has served in its [Ledger]. Only a node with a refused write asks the
// others.
//
// Without it, a worker that pops a job and saves it with a second request, as Celery does, would lose the job
// whenever the pop is admitted and the save is refused.
//
// A removal is noted in the newer of two generations, and later moves to the older one. It ends when a write
// spends it, or when its generation is dropped.
//
// # Invariants
//
//   - AD8 A removal pays for at most one write. That write is from the same user, contains the element, and is
//     hardly larger.
//
// [Ledger.Claim] waits for the goroutines that it starts. The lock of a ledger is a leaf.
package removals
