// Package fence limits how many transactions that one lock guards are in flight at once.
//
// A transaction over several shards locks the key that it compares, so the renewal of a lock waits for
// all that have begun. If an overloaded cluster had queued hundreds of them, the holder would lose its
// lock to its own writes. They wait in the client instead, where the renewal can overtake them.
//
// # Invariants
//
//   - HN5: slow transactions that a lock guards wait in the client, where its renewal overtakes them.
package fence
