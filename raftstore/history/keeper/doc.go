// Package keeper decides which of its change history a node keeps. It gives the history files their
// limits, expires changes by shard time (HF9), applies purges (HF10), deletes the files of removed
// replicas (HF5) and has gaps fetched from other members. Without history files, it saves the change
// buffers across a restart.
package keeper
