// Package repair tests how a cluster recovers from lost quorums, lost shards, diverged replicas and stale
// disks.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package repair
