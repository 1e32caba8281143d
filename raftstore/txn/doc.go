// Package txn runs transactions whose keys are in several shards: two-phase commit with presumed
// abort. It needs no clock for safety and no old versions of keys.
//
// The lowest slot of a transaction is its home. The leader of that slot's shard is the [Coordinator],
// and that shard's log decides. Each step is an operation of package state:
//
//	home shard              other shards
//	begin: lock, vote,
//	  write a pending record
//	                        prepare: lock and vote
//	commit: record the
//	  answer, apply own part
//	                        resolve: apply and unlock, in parallel
//	(the client is answered)
//	forget the record
//
// If the other shards have nothing to apply, the client is answered before they are unlocked.
//
// A parallel attempt sends all prepares at once. After a conflict, an ordered attempt sends them one
// after another. Shards also apply and recover the attempts of 0.4.0, whose prepares may precede the
// begin, or which delegate the decision and the record to the second of two shards:
//
//	delegate: lock and vote
//	                        decide: vote, apply, write a committed record
//	complete: record the
//	  answer, apply own part
//	(the client is answered)
//	                        forget the record
//
// Steps are routed by slot through [Shards], so they follow splits, merges and elections.
// docs/design/transactions.md has the safety arguments, and tests/gate/txnmodel checks them.
//
// # Invariants
//
//   - TX1: a record exists before all but early intents and, once committed, until every intent
//     with something to apply is resolved. So an intent without a record is never applied.
//   - TX2: only the run that began an attempt commits it, and only while the record is pending. Anybody
//     may abort a pending record. The request id is admitted in the same step as the commit.
//     A commit or decide is sent at most once.
//   - TX3: a transaction waits only for slots above all that it holds, so there is no deadlock.
//   - TX4: a client is answered, also on a retry, only when every shard shows the writes.
//   - TX5: a write to a locked key is refused at apply, and a linearizable read waits for the
//     transactions that may write its keys.
//   - TX6: a backup's cut has no committed record, so each transaction is in it whole or not at all.
//   - TX7: an inquiry about an early intent that finds no record raises the shard's fence, after which
//     the attempt cannot write one.
//   - TX8: a delegated attempt that has committed locks its home slot until its answer is recorded.
//   - TX9 and TX10 are in package locks.
//   - TX11: every lock depends on a shard that had a quorum after the transaction started.
//   - TX12: each section of a transaction has its own versions, ID and count of written slots, so watches
//     and restores see it as one whole transaction (docs/design/ports.md).
//   - TX13: an outdated transaction does not lock the key that has changed. It is refused only if its
//     client says that no attempt is in doubt. Otherwise the request table decides (docs/design/transactions.md).
//   - RG3: ranges are checked after the last lock is taken, and before any is released (docs/design/snapshots.md).
//   - FL1: a flush commits only while it has locked its databases in all its slots, so it takes effect at
//     one moment. Any node may coordinate it (docs/design/transactions.md).
//   - FL2: a shard votes for a flush only when no transaction has a lock on any of its keys.
//   - FL3: TX6 and the marks of its changes keep a flush whole in backups, restores and standbys.
//
// # Goroutines and locks
//
// Run and Recover wait for the goroutines that they start. Mutexes are leaves.
package txn
