// Package lateread keeps the replies of streams that were too late for their XREADGROUP. That command has
// replied with the entries of its other streams, and the consumer's next one gets what is kept here, on any
// connection to the node. docs/design/collections.md has the design.
//
// # Invariants
//
//   - CG4 A silent shard delays the entries that were read from other streams only briefly.
//   - CG5 A consumer that returns in time gets the entries of a late read, or learns that they may be missing.
//
// The package has timers, but starts no goroutines. Its lock is a leaf.
package lateread
