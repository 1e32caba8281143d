// Package txnmodel checks the protocol of cross-shard transactions by a breadth-first search of a
// small model: three slots with one key each, up to four client calls, and two attempts per
// transaction. Whenever the protocol has nothing left to do, no intent or record may remain, and a
// serial order that respects real time must explain every answer, every backup and the stored values.
// That covers atomicity, exactly-once execution and the truth of "not applied". The check does not
// assume at which step a transaction takes effect.
//
// The model shares no code with the product, and must change with the protocol. Each mutant breaks one
// rule and must lead to a violation. To see the shortest trace for each, run
//
//	go test -v ./tests/gate/txnmodel
//
// The largest scenarios have only ordered attempts unless -txnmodel.full is added.
//
// # Abstractions
//
//   - A step is the application of one Raft entry. A follower that lags behaves like a read whose
//     answer is delayed. Answers arrive at once, because a delay only allows more serial orders.
//   - Prepares and resolves name one slot, and each slot has its own version counter. Both allow more
//     behaviors than one message and one counter per shard.
//   - Each attempt is ordered, parallel or delegated (docs/design/transactions.md), in any mix, as during an upgrade. A
//     fallback is a second attempt. A fence affects one attempt, since any other may give up anyway.
//   - There is no clock. Recovery may act at any time, even while the coordinator runs, and a
//     coordinator may give up or die at any time.
//   - Intents, records and the request table follow their slots through a split or merge.
//   - A backup sees all shards at one moment (docs/design/backups.md). Its pause of commits is modeled only as a
//     wait for the transactions that have begun to check a range.
//
// # Ranges
//
// A range is a set of the three keys. The steps of a check (docs/design/snapshots.md) are separate for each slot, so
// any entry, split, merge or loss of history can come between them. One replica may stop applying
// entries and still be asked. A call whose check fails ends without an effect, which also stands for
// a false Unchanged. Holds may end, and writes may pass them, at any time. Scenarios without faults and
// timeouts show that a holder succeeds, and that one of two rivals does.
//
// # Reconciling transactions
//
// A run of Begin, Update or View (docs/design/snapshots.md) gets keys and scans ranges with the same steps as other calls, and
// joins or moves its moment after each. It may commit after any read, and a serial order must explain
// all that it has returned by then. The answer of a get tells it the versions of all slots of the shard.
// Its client may have seen versions of any shards before the call. A run on snapshots opens them in its
// first read, and admits each later key by their window. Its writes, its guards and the reads that a repeated
// run fetches ahead are not modeled, and neither are repairs that lose writes.
//
// # Limits
//
// A finite search cannot show starvation, so the check is that no later transaction overtakes a waiting
// write. A deadlock shows as locks that are left. Limits, reservations, permissions, cache leases, the
// budgets and queues of holds, retries of transactions with ranges, and point-in-time restores are not
// modeled.
package txnmodel
