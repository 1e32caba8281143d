// Package views combines what several nodes see of a cluster, so that nothing is reported or
// decided from one side of a partition.
//
// A node's [View] is its response to the ClusterStatus RPC. If that has gaps, [Network.Survey] asks
// other nodes and merges their views. [Network.Confirm] takes a survey before a destructive
// operation, and refuses if the result contradicts the operation's [Premise]. kvctl does both over
// its own connections, and a node over those to its peers. docs/design/failures.md explains the design.
//
// # Invariants
//
//   - VW1: a node that responds to anybody who is asked is reported as reachable, and a failed
//     request to it as a broken link.
//   - VW2: a destructive operation is refused if a node that it takes for lost responds, either to
//     the caller or to a node that the caller reaches.
//
// # Goroutines and locks
//
// A survey waits for the goroutines that ask nodes. Its lock is a leaf.
package views
