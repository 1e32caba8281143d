// Package dump reads the keys of one replica from the data directory of a stopped node, in the
// format of kvctl import. It saves what a quarantined replica or a stale directory holds, since
// neither serves clients.
//
// It changes nothing on disk. The entries that are only in the Raft log are applied in memory, whether
// or not they were committed. A set-aside replica has its whole log applied already.
package dump
