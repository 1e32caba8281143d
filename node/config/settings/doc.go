// Package settings applies cluster settings to a running node, and serves admin.v1.Settings.
//
// Package config defines the settings. Their values are stored in the system shard and travel in the
// shard map, which every node keeps on disk (docs/design/control-plane.md). [Live] lays them over the node's own
// configuration and passes the result to the node's components.
//
// # Invariants
//
//   - CS1: a value is validated before it is stored.
//   - CS2: a node uses the settings of the newest map that it holds, also after a restart.
//
// # Goroutines and locks
//
// [Live.Run] runs in the caller's goroutine. Subscribers are called under Live.mu.
package settings
