// Package cleanup has leaders propose the removal of expired keys, and of the garbage that collections
// leave behind. It decides only when that happens: the state machine checks every proposal (RS5).
//
// The apply loop reports the garbage markers that it writes, and the expiration times that it writes or
// cancels. A leader reads the expiration index once for earlier keys. A slow audit of all owner records
// finds the remaining garbage: collections that a plain put or delete has replaced, and markers from before
// a restart, merge or snapshot.
//
// A third job builds the rank indexes that older collections lack, when a command or the audit meets one.
// A fourth audits the expiration index, for the entries that a plain put or delete has made stale (RS8).
//
// Each shard runs each of the jobs on its own goroutine, with one proposal in flight, so a slow read
// or proposal holds up nothing else (P11). The locks are leaves, and are not held during reads.
package cleanup
