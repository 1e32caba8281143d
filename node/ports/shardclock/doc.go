// Package shardclock estimates shard time for answers that concern no particular shard, such as the
// Redis TIME command. It keeps one node's wrong clock out of those answers. No write depends on it.
package shardclock
