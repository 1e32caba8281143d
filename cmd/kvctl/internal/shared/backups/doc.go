// Package backups connects package backup to kvctl. It opens backup locations, takes snapshots of
// the cluster, and supplies a clock that follows the time of the cluster.
package backups
