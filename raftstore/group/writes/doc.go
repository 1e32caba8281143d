// Package writes proposes a shard's writes and tells their callers the outcome.
//
// [Writer.Propose] admits a write to the shard's bounded queue. The proposer, one goroutine, takes
// everything that waits as soon as another entry may be in flight, stamps it with shard time and hands
// it to Raft as one entry. While one small entry is in flight the next one grows, because each entry
// costs a sync. The proposer paces its entries when a replica cannot absorb them (package flow), and
// pauses for a [Hold].
//
// Raft's futures may never resolve, so the apply loop completes each write through [Proposals]. A
// proposal is identified only by its replica, process nonce and counter. It fails as not applied when
// an entry of a later term is applied first, and with an unknown outcome when its replica stops (L6).
//
// # Invariants
//
//   - L6: a proposal is identified by replica, process nonce and counter, and applies only in its
//     proposer's term. An entry from before a restart must not complete a different request.
package writes
