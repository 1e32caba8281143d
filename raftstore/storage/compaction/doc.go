// Package compaction reclaims the disk space of deleted and overwritten data when an operator asks
// for it (MT4). It never fills the disk, and keeps the log entries that another replica still needs.
package compaction
