// Package rowcache keeps strings of up to 8 KiB in memory, so that a read of them needs neither the
// database nor a goroutine that may wait for a disk.
//
// It answers one question: what a key held when its shard had applied a given index. That never
// changes, so an answer cannot be stale; the caller decides which index a read may use. A Shard
// knows one index at a time. Its owner advances it with all changes in between, and rows that were
// read at another index are not stored. Only a [View] returns rows for an earlier index.
//
// The cache has no clock. A row has all of a stored value but its DataVersion, and stays until the key's
// expiration is applied. The caller checks its deadline as it would that of a value from the database (R8).
//
// # Size and eviction
//
// The rows of all shards share one set-associative table. Each set packs its rows into one buffer
// of at most 32 KiB, so the cache is bounded in bytes, takes memory only as it fills, and gives the
// garbage collector one pointer per set to follow.
//
// Eviction is a segmented policy within a set. A new row replaces the oldest of the rows with the
// fewest hits, and hits decay only while rows with hits fill more than three quarters of the set.
// A pass over many keys that are read once therefore leaves the working set in place. Writes are
// cached only where there is free room, so they evict nothing but spare rows. Those come from scans
// and from followers' writes. Gets seldom need them, so until their first hit they yield to all others.
//
// # Locks
//
// A Shard's lock is taken before a set's, and nothing blocks under either.
package rowcache
