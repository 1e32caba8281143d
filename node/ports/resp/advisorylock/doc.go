// Package advisorylock lets nodes take turns at optimistic transactions that would otherwise conflict.
//
// A lock is a line in a queue of package turns. Its keeper is the leader of the shard that its name hashes
// to. Locks only affect speed. After a failure, a timeout or a leader change, two nodes may believe that
// they hold the same one.
package advisorylock
