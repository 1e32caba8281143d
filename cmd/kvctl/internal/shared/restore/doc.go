// Package restore writes a backup into a cluster.
//
// [Run] is kvctl backup restore. A full restore needs an empty cluster, and marks it until keys,
// settings and users are complete, so that it can be resumed or abandoned. A partial restore writes
// the selected keys into a live cluster. kvctl shard recreate does the same for the slots of a lost
// shard, with [OpenSource] and [WriteLive].
package restore
