// Package scans opens one view of all of a node's replicas and its key index, for scans across shards
// (docs/design/reads.md). One poll per peer makes all replicas current. Only those that lag or have locked keys
// wait like a single read, and one that is not ready in time is left out of the view (P8).
package scans
