// Package cluster implements kvctl cluster, which forms, shows, verifies, resizes and upgrades a
// cluster.
package cluster
