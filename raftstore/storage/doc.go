// Package storage owns a node's disk: the log database and the state database that all replicas
// share, their caches, the key index, the history files, snapshot staging and the space guard.
//
// The log database syncs the Raft logs and votes of all groups together. The state database has no
// write-ahead log, because the Raft log serves as one: a crash leaves a prefix in commit order, and
// Raft replays the rest. An [Engine] knows the stored form of a replica, so it can create one, list
// the descriptors on disk and check what a crash has left (L2). It does not know running replicas.
//
// The engine also carries the two events that end all work on a node: a stop and a fatal error (P10).
package storage
