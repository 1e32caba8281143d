// Package peerdisks tells a node whose disk is stalled whether other nodes can take over from it.
//
// Stepping down and exiting help only if they can (rule D3). If the disks of a quorum stall together,
// as on shared storage or in a file system freeze, both would only add elections and restarts to
// the outage. A node that waits for its disk therefore asks its peers how long they wait for theirs.
// A node whose disk is fast sends nothing.
//
// A peer that does not respond cannot take over either, so it counts as stalled. One that runs a
// release that does not know the question has no report, and counts neither as stalled nor as working.
//
// The reports are hints. They decide who leads and who runs, but never what is committed or read.
//
// The package has no goroutines, and a Survey is safe for concurrent use.
package peerdisks
