// Package shard implements kvctl shard, which shows, moves, splits, merges and repairs shards.
package shard
