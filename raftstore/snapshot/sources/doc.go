// Package sources lets a node's running replicas serve as sources of snapshots. It also decides how
// long both ends of an interrupted transfer keep what they need to resume it (ADR 0035), and
// sets the rate of repairs (ADR 0125).
package sources
