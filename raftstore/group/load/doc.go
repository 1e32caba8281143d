// Package load counts the keys that a replica serves and samples their slots, so that a busy shard
// can be split where that divides its load.
package load
