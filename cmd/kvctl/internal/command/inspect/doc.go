// Package inspect implements the diagnostic commands: kvctl top, locate, slowlog, clients, cache
// and debug. None of them changes the cluster.
package inspect
