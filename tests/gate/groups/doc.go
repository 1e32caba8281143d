// Package groups tests the replicas of one Raft group: leadership, reads, writes and membership. A
// file that tests a subpackage of raftstore/group starts with its name.
//
// The tests run clusters of stores in one process and in virtual time; see package storetest.
package groups
