// Package divergence detects that the log of a follower has forked from its leader's.
//
// Raft assumes that no replica forgets what it has synced. When a disk is rolled back to an
// older image, that replica can help to elect a leader that lacks committed entries, and it can
// vote twice in one term. Raft then fails in two ways, both silently:
//
//   - A follower deletes entries that it has applied, and keeps their effects.
//   - Two leaders write different entries with the same index and term. Raft compares only
//     those two numbers, so it considers the logs equal.
//
// To find both, a leader attaches a probe to its requests until the follower has accepted an
// entry of that leadership. The probe has the terms and checksums of two entries: the one before
// the request, and the last one that the follower has applied. The follower checks the probe and
// the request's entries before Raft sees them. Later requests extend a log that is known to
// match, so steady replication pays nothing. That knowledge holds for one pair of processes: a
// follower asks for another probe after it has restarted, or when a copy of its leader takes over.
//
// Comparing single entries is enough because entries are unique: commands carry a proposal id,
// and Tag adds the process nonce to the empty entry with which Raft starts a term.
//
// Entries that either side has compacted cannot be compared. Package node/jobs/verification/scrub finds what is
// left by comparing the data itself.
//
// # Invariants
//
//   - L7: a replica whose log conflicts with its leader's is quarantined and keeps its data. Otherwise,
//     after a disk rollback on another node, replicas with different data would all keep serving. The log
//     records twice a second how far it is applied, so that a crash does not make committed entries look
//     replaceable. A replica whose data differs from the majority is quarantined in the same way, but only
//     while the others are a quorum.
package divergence
