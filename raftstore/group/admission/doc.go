// Package admission decides whether a leader takes a write, and whether a follower has disk space for
// an entry. It goes by the [Effect] of an operation and by the pressure on the node and the shard's
// quorum. docs/design/overload.md has the design.
//
//	pressure            Adds        Moves       Copies      Removes
//	low space           NoSpace     paced       paced       taken
//	critical space      NoSpace     NoSpace     few         few
//	in the reserve      NoSpace     NoSpace     NoSpace     few
//	near a write stall  Overloaded  Overloaded  Overloaded  taken
//	in a write stall    Overloaded  Overloaded  Overloaded  Overloaded
//
// The save of a popped job counts as a move, but a critical disk takes it too (saves.go).
//
// The system shard has few entries and must continue, so low space and write stalls do not stop it.
// On a critical disk it has a budget of its own.
//
// A write that passes must also fit the pace that package flow sets, and the shard's [Account], which
// makes a stalled shard leave room for the others. A node that stays low on space gives up its leaderships.
//
// The package starts no goroutines, and its locks are leaves.
//
// # Invariants
//
//   - AD1: on a low disk, pops and moves are paced by the space that is left above critical.
//   - AD2: on a low disk, a write is applied only if it does not grow the data, apart from a small
//     allowance for taking a job.
//   - AD3: a shard is low on space if its leader is, or if its quorum needs a follower that is.
//   - AD4: reads need no disk space, and compactions are the last tables to be refused any.
//   - AD5: on a critical disk, the system shard has a bounded budget that clients cannot use up.
package admission
