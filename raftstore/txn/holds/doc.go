// Package holds delays the writes in key ranges, so that a reader can find those ranges unchanged
// (docs/design/snapshots.md). A node has one [Table], which its writes enter before they take any lock. Holds
// are advisory: no guarantee but progress depends on them.
//
//   - RG4: a hold lasts at most [MaxHold], and no write waits for longer. The holds of one user delay a
//     node's writes for at most a quarter of the time, apart from a bounded burst, and so do all holds
//     that only read. A hold waits for that budget in proportion to its own usual length. Short
//     waits for readers are outside the budget while they add at most half to the time of a client's writes.
//   - RG5: the readers of a range hold it together and then let it rest, whatever happens in other ranges.
//
// The package starts no goroutines except for timers. Its mutexes are leaves.
package holds
