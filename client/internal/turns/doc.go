// Package turns lets the Update calls of one client take turns on a key that they all read and write.
// Only one of them could commit, and the attempts of the others would slow it down (docs/design/transactions.md).
//
// Turns only delay calls, so safety never depends on them. A call waits in one queue, and holds no turn
// meanwhile. A queue that stands still doubles the number of its holders, so a slow function, a nested
// call or a commit to an unreachable shard delays the others only briefly. Conflicts reduce that number.
//
// The waiters are the callers' own goroutines. The package starts none except for timers.
package turns
