// Package sources lets a node's running replicas serve as sources of snapshots. It also decides how
// long both ends of an interrupted transfer keep what they need to resume it (docs/design/replication.md), and
// sets the rate of repairs (docs/design/control-plane.md).
//
// # Invariants
//
//   - SN8: a follower sends a snapshot only while its log is known to match the leader's. A replica that is
//     quarantined or retired drops its views.
//   - SN12: a repair returns to the default rate if clients lose too much of theirs, or if a node that it
//     affects is strained or answers late.
package sources
