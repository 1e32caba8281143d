// Package tables prints the shards, planned moves and events that both kvctl cluster and kvctl
// shard show.
package tables
