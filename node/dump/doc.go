// Package dump reads the keys of one replica from the data directory of a stopped node, in the
// format of kvctl import. It saves what a quarantined replica or a stale directory holds, since
// neither serves clients.
//
// It reads the applied state and changes nothing. Entries that are only in the Raft log are not
// included; after a crash, those are the most recent writes. A set-aside replica has its whole log
// applied.
package dump
