// Package state is the deterministic state machine of a shard: the layout of its
// keys, the encoding of its values and log entries, and what applying an entry
// does to them.
//
// It knows nothing of Raft, Pebble, clocks or goroutines: it is handed log
// entries in order and a [Writer] for their effects, and everything it decides
// follows from the entries so far. Ownership of a key, the identity of a
// request, its expiry and the version of a write are all decided here, when an
// entry is applied, because only then is their order settled. So are conditions,
// sums, transactions and expiries, and only they read ([Batch.Get]): a plain put or
// delete, with a deadline or without, usually reads nothing. due.go and previous.go
// have the exceptions.
//
// # Where to begin
//
// keys.go draws the key layout. operations.go has the words: an [Entry] is the
// payload of one Raft log entry and holds the [Op]s of many callers, each of
// which gets its own [Result]. ApplyEntry in machine.go is the whole of applying, and
// decide.go what is different for operations that read.
// requests.go has the rules of a numbered request, pages.go how their memory is
// kept on disk. [Create] makes a shard, [Load] reads it again, split.go divides it, and merge.go joins two.
//
// # Duties of the caller
//
//   - Entries and configurations are applied in log order, each once. After a
//     restart the log is replayed from anywhere; what is at or below
//     [Machine.Applied] is skipped by the caller and refused here.
//   - The writes of ApplyEntry, ApplyConfiguration and Finish belong to one
//     batch, committed as a whole. After a failed commit the machine is ahead of
//     the store: throw it away and Load again.
//   - An error from a Machine stops the group. Another replica might decide
//     otherwise, and guessing is divergence. The machine repeats the error.
//   - The proposer lets no operation into an entry that [Op.Validate] refuses,
//     keeps the sum of [OpSize] within bounds, and stamps the term it leads in
//     and its shard time (rule T1). An entry that lands in another term is
//     [Superseded] as a whole: its proposer did not know what leaders in between did.
//   - No node keeps a fact of its own in a shard's span.
//   - A Machine is used by one goroutine at a time and starts none. What it
//     returns as shared is never changed afterwards.
//
// # Invariants
//
//   - RS1: the applied position is in the same batch as the effects it covers.
//   - RS2: bytes and answers follow from the entries alone. No clock, random
//     number or map order is consulted, so [Hash] is equal on all replicas that
//     have applied the same index.
//   - RS3: a numbered request takes effect at most once, and every attempt that
//     arrives while its caller may wait gets the first one's answer.
//   - RS4: the request table in memory is a function of its keys on disk. How
//     entries were batched and when a replica restarted shows in neither.
//   - RS5: the records of a collection are reclaimed only after its key has stopped naming it. That is the
//     key in its owner record, which a rename changes.
//   - RS6: every attempt of a command on a collection gets its whole reply, whatever the size, unless
//     it is part of a transaction over several slots.
//   - RS7: a reply that is stored for RS6 is deleted when its request is closed. An operation that cannot
//     write stores none.
//   - RS8: the expiration index keeps the entry of every key with a TTL. Other entries are removed in the
//     background, without waiting until they are due.
//   - EV1: a write that replaces a key that is due expires it first. A scan hides keys only by a time that
//     no entry in flight precedes, and none that was locked then. A transaction commits only after the keys
//     that its scans have hidden are removed, and before any scan may hide one that they have seen.
//   - EV2: whether a change has its previous value depends only on its entry and the state before it.
//   - EK1: a shard has a registration for exactly the keys whose values are marked as ephemeral.
//   - EK2: an eviction removes only the registration for which it was decided.
//
// Positions, versions and table pages are checked when written and again when
// read: positions only rise, versions and shard time never fall, and no page is
// ahead of the position or of use to nobody.
//
// # Deadlines
//
// A deadline is shard time, counted from the entry that set it. A key is gone
// exactly when its expiry is applied, and that happens in one of two ways: a leader
// proposes an [OpSweep] for what the index of deadlines shows to be due, or an
// operation meets the due key, which is expired first (under [Rules4], only an
// operation that reads). Both are a change
// of kind [ChangeExpire]. A plain put reads nothing, so it leaves the index entry of
// the deadline that it overwrites. An [OpUnindex] removes that entry, or else its sweep does.
//
// # Ephemeral keys
//
// A put [WithOwner] marks the value as ephemeral and gives the key a [Registration], which is kept
// like an intent (see below). The registration ends when the key is removed, or is replaced by a put
// without [KeepExpiry]. Time plays no part here: a leader proposes an [OpEvict] when the owner has
// gone silent.
//
// # Collections
//
// The value of a hash, list, set, sorted set or stream is its head, so versions, deadlines and locks
// work as they do for a string. An [OpCollection] runs a command of package collection on the records
// that the head names (collections.go), and garbage.go removes those that no head names.
//
// # Splits
//
// A [Split] is a log entry of its own. Applying it writes, beside the smaller record, the
// new shard's own keys under its first slot: it goes on from the same index, shard time and
// version, and with the same request table, so a write that was applied before the split is
// recognised after it by whichever shard is asked.
//
// # Merges
//
// A [Merge] is up to three entries in the logs of two neighbours, which lie in one store. The
// right one is frozen: its log has no effect any more, and nothing of it is written. The left
// one's log then decides. MergeCommit takes the right one's state in as it was frozen, the same
// on every replica; MergeAbort lets it thaw.
//
// # Discarded histories
//
// A [Discard] is the entry by which a repair gives up writes that clients may have seen. It raises the
// shard's version above all of theirs, and makes its etcd namespaces raise their revisions (NS4).
//
// # Standby clusters
//
// A [SiteSwitch] closes a shard to clients. In Standby mode, a [Replay] brings it the writes of another
// cluster, and a cursor for each slot makes that happen exactly once.
//
// # Restores
//
// A [RestoreSwitch] closes slots to clients, and names the one process that may write each of them.
//
// # Transactions over several slots
//
// Such a transaction is a series of [Step]s in the logs of its shards (twophase.go), which package
// txn runs. A prepared shard holds an [Intent] per slot, which locks its keys: any other operation on
// them is answered [Locked]. The shard of the lowest slot holds the [TxnRecord]. Both are kept in
// memory and among the shard's own keys, and move with their slots in a split or merge.
//
// # Exactly once
//
// The request table follows RIFL (Lee et al., "Implementing Linearizability at
// Large Scale and Low Latency", SOSP 2015). There, too, a client numbers its
// requests, a server keeps a durable record of each answer with the data it is
// about, finds it when the request comes again, and forgets it when the client
// says that all numbers below some number have their answers. RIFL's clients
// also register: a lease server hands out their ids, and a server may forget a
// client whose lease has run out. That takes a service that every server must
// ask before it forgets.
//
// Here nobody registers. A client id is 128 random bits, and each request
// carries its own lease: a not-after, in shard time, at most [MaxRequestAhead]
// away. Past it the request is refused as [Expired], so its record is of no
// use and goes; and when the largest not-after of a client has passed, no old
// attempt of it can be admitted and the client goes. Shard time is replicated,
// so all replicas forget at the same entry. An outage makes expiry late, never
// early.
//
// A request also has an [Owner], so that users who send the same id do not meet. It may have a
// [Fingerprint], so that another write with its id is refused as [Reused].
//
// What the client owes in return:
//
//   - a number names one operation for ever, and all its attempts carry the same
//     not-after;
//   - LowestOpen is never above a number whose caller still waits. It may lag,
//     at the price of room in the table: a client that lets it lag by more than
//     [MaxRecordsPerClient] answers of one shard is answered [TableFull] until
//     it catches up or its requests expire.
//
// A verdict is about one attempt: all but Applied mean that this attempt had no
// effect. After TableFull or TooFar no attempt had one. After the others an
// earlier attempt may have had one, and after Expired or StaleDuplicate its
// answer is forgotten: a caller that never got an answer must call its outcome
// unknown.
package state
