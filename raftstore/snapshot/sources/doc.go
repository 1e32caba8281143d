// Package sources lets a node's running replicas serve as sources of snapshots. It also decides how
// long both ends of an interrupted transfer keep what they need to resume it (docs/design/replication.md), and
// sets the rate of repairs (docs/design/control-plane.md).
package sources
