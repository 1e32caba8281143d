// Package seedmark recognizes a cluster that is being formed from a backup, and the shards that may
// still wait for their keys. Both follow from the shard map (docs/design/restores.md).
package seedmark
