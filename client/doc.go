// Package client is the Go client library for Ringfort. It sends each request directly to
// the leader of the key's shard, batches concurrent calls, and retries failed requests
// without applying a write twice. It does not administer clusters; use kvctl or the admin
// gRPC service for that.
//
//	c, err := client.Open(ctx, "kv://127.0.0.1:7401")
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	_, err = c.Put(ctx, "hello", []byte("world"), client.WithTTL(time.Hour))
//
// Open one [Client] and share it between goroutines. Give every call a context with a
// deadline, or rely on [WithTimeout]. Do not modify a value until the call that you passed
// it to has returned. Use [WithTransportCredentials] unless all nodes listen on loopback.
//
// The subpackages provide a cache in front of a slow origin (readthrough), a local copy of a
// range of keys (mirror), locks and leader election (lock), an in-memory server for tests
// (kvtest) and OpenTelemetry instrumentation (kvotel). The examples directory has complete
// programs.
//
// # Which name to use
//
// Several names look alike:
//
//   - [Client.Batch] writes keys of one slot atomically. [Client.PutMany] writes any keys,
//     but each write succeeds or fails by itself.
//   - A [Txn] builds one request from comparisons and operations. A [Tx] is what the function
//     of [Client.Update] or [Client.View] reads and writes through. A [Transaction] is a Tx
//     that you get from [Client.Begin] and commit yourself.
//   - [At], [AtLeast] and [From] all take a [Token], so the wrong token compiles. At continues
//     a scan at the same moment, and takes that scan's token. AtLeast makes a read
//     at least as recent as a token, usually that of a [Session]. From starts a watch after
//     the token of a scan or of an earlier watch.
//   - [WithSession] only records in a session what a call has observed. [InSession] does
//     that too, and also makes the read use session consistency.
//   - [WithPrevious] makes a write return the item that it replaced. [WithPreviousValues]
//     adds the earlier value to the events of a watch.
//
// # Guarantees
//
// When a call returns without an error, the following holds:
//
//   - Get, GetMany and TTL are linearizable by default: they reflect every write that was
//     acknowledged before the call. The client always retries them.
//   - Put, Delete, Add and the other writes were applied exactly once and are durable on a
//     majority of the shard's replicas. Retries carry the same request ID, so a write is
//     never applied twice. [WithRequestID] extends this guarantee across restarts of the
//     application. A write [WithoutRequestID] is retried only if it was definitely not
//     applied.
//   - The condition of a conditional write held at the moment when the write was applied.
//   - Txn, Batch and Update took effect on all their keys atomically, at one moment during
//     the call.
//   - GetMany, Scan, List, Count and Snapshot read all their keys at one moment during the
//     call, unless they are [Piecewise] or have a weaker level. So does every run of the
//     function of Update or View.
//   - DeleteRange deleted every key that it found, each with an independent Delete.
//
// PutMany and DeleteMany treat each key as an independent call and are not atomic.
//
// # Transactions
//
// [Client.Update] runs a function that reads and writes any keys as one transaction.
// [Client.Txn] and [Client.Batch] send comparisons and operations in one request. Their keys
// must be in one slot, unless [CrossSlot] is passed to [Txn.Commit]. For ranges, see [Tx.Scan],
// [Client.View] and [Empty].
//
// Update and View run their function again after a conflict. If your code cannot be repeated,
// use [Client.Begin] for a transaction with Commit and Rollback, or [Client.Snapshot] to only read.
//
// Keys share a slot if they have the same hash tag, which is the text between the first {
// and the next }. A transaction in one slot costs as much as one write. A transaction over
// several shards locks its keys and uses two-phase commit. Watches, and reads that are
// piecewise or not linearizable, may see one shard's part of it before another's.
//
// # Errors
//
// Calls return an [*Error], which you can test with [errors.Is] against the Err variables.
// A failed write has one of two outcomes:
//
//   - If the error does not match [ErrInDoubt], the write was not applied and never will
//     be. You can safely retry it, although a retry cannot succeed after [ErrInvalid].
//   - If the error matches [ErrInDoubt], the write may have been applied, or may still be
//     applied later, even if a read does not show it yet. Retry with the same [WithRequestID].
//
// The shard decides [ErrConditionFailed], [ErrNotANumber], [ErrOverflow], [ErrWrongType] and a
// transaction's [ErrTooLarge] at the moment when it would apply the write. After one of
// these errors no attempt was or will be applied, even if the responses to earlier attempts
// were lost.
//
// # Consistency levels
//
// The consistency level of a read determines which writes the result must reflect:
//
//   - [Linearizable], the default: every write acknowledged to any client before the call.
//   - [InSession] and [AtLeast]: everything that the session has written or read before.
//   - [BoundedStale]: every write acknowledged to any client at least d before the call.
//     The bound does not count time during which a whole machine was paused, such as a
//     suspended virtual machine.
//   - [Any]: whatever the replica that serves the read has applied.
//
// The leader serves reads by default, but the client sends some linearizable gets to followers
// while the leader is busy. [FromFollower] and [Nearest] select other replicas at any level.
// None of this weakens the level, and [Item.Served] reports which node responded. A replica
// that cannot satisfy the level either consults the leader or rejects the read. After a
// rejection the client tries another replica, for as long as the call's context allows.
//
// # Client-side cache
//
// [WithCache] caches the results of Get and GetMany, including "not found". The cache does
// not weaken any consistency level. The client uses a cached entry as follows:
//
//   - Linearizable: if a node confirms that the cached version is current. This saves the
//     transfer of the value but not the round trip, so small values are read no faster.
//     With [WithLeases], also without contacting a node while the key is leased.
//   - InSession and AtLeast: if the entry reflects at least the shard version in the token,
//     for up to ten seconds ([WithCacheMaxAge]).
//   - BoundedStale: if the entry reflects every write acknowledged at least d ago.
//     Responses carry their age, and the clocks that measure it keep running while a
//     machine is suspended.
//   - Any: for up to the same ten seconds.
//
// The cache does not return a value that has expired according to the client's estimate of
// shard time. A write through the same Client updates or invalidates the affected entries
// before it returns. When identical concurrent Gets miss the cache, one of them contacts a
// node and the others wait for it. Results are copies. [WithoutCache] bypasses the cache,
// and [Client.Stats] counts hits, misses and entries that were too stale to use.
//
// # Scans
//
// Keys are distributed over shards by hash, so keys that sort next to each other are
// usually in different shards. A prefix with a complete hash tag, such as
// Prefix("{user17}"), costs one seek in one shard. For any other prefix, [ByKey] asks the
// fewest nodes that hold all the shards, often just one, and these use an index to return
// their keys in order. [BySlot] reads the keys as they are stored, and is cheaper for many keys.
// [Client.List] returns one level of a hierarchy of keys. [WithReport] reports the cost of
// a scan.
//
// [KeysOnly] leaves out the values. [AnyType] also returns Redis collections, at which a scan
// that needs values otherwise fails. The index lists both options under [PlaceOption].
//
// # Watches
//
// [Client.Watch] shares one stream per node with the client's other watches. It delivers
// every change after its starting position exactly once and in order within each shard, and
// it delivers the changes that a transaction made in one slot together. Changes in different
// shards are not ordered.
//
// Every [Changes] value and every completed scan provides a [Token]. Pass it to [From] to
// resume from that position, in any process and across shard splits. Replicas retain a
// limited history of changes. If no replica has enough history, the watch fails with
// [ErrCompacted] or, with [WithResync], delivers the current contents as a [Reset] and
// continues from there. A watch never skips changes silently.
//
// # Expiration
//
// Expiration times ([WithTTL], [Client.Expire]) are measured in shard time, a clock that
// the replicas of a shard agree on. A key is removed when shard time has passed its
// expiration time and the shard has applied the expiration; watches then receive an
// [EventExpire]. A key does not expire early by more than the accuracy of the nodes' clocks, but
// an outage can make it expire late.
//
// [Client.Register] creates an ephemeral key instead, which exists while its client is alive.
//
// # Connections
//
// The client connects to a node when it first has a request for it, and closes a connection
// that has carried nothing for about a minute. One stays open, so that an idle client learns
// of new nodes.
//
// # Timeouts and unreachable nodes
//
// A call fails with [ErrTimeout] when its context's deadline passes or, if the context has
// none, after the client's timeout. Until then it waits for leader elections and short
// restarts.
//
// A call fails earlier, with [ErrUnavailable], if it has found no usable node for
// [WithUnreachableTimeout] (5 seconds by default) and at least two consecutive connection
// attempts to every known node have failed. An attempt fails if the node refuses the
// connection, closes it, or does not respond for two seconds. A write that may already have
// been applied waits for its full timeout, and a watch waits for one minute.
package client

// What follows is for those who change the package. It belongs to no declaration, so that go
// doc shows callers only what is for them.
//
// # What must stay true
//
// P3 to P7 are the properties in docs/internals/invariants.md that depend on the client.
//
//   - A call that was given to a connection comes back to its driver exactly once. It has
//     at most one attempt under way.
//   - P3: all attempts of a write carry the same number and the same expiry. It gets new
//     ones only if its first attempt was refused as expired. The number stays open until
//     the caller has the final answer: so long the shard remembers what became of it.
//   - P4: an error is InDoubt unless no attempt can have had an effect, because each was
//     never put into a frame, or was answered by a refusal.
//   - P6: the position of a watch moves only with what its loop was given, and each stream
//     asks for what comes after it. A stream that brings nothing for watchIdleTimeout, not
//     even its progress, is closed and continued elsewhere.
//   - P7: C1 to C3, in client/internal/readcache. No older fact replaces a newer one, none comes in that an
//     acknowledged write of the same client has made old, and age counts from the request.
//   - EK6: after its first write of a key, a client never changes or deletes another writer's key.
//   - EK7: keep-alives go to every voter of the shards that have the client's keys, and their responses
//     report each change of those voters. A new leader could otherwise evict live keys.
//   - EK8: an exclusive registration ends before its key can expire.
//   - CN1: a client closes a connection only while it carries no call, scan, watch or cache lease, and
//     sends nothing on it after that check. A write could otherwise be left in doubt.
//   - CN2: an idle client keeps one connection to a member of the cluster, and fetches the shard map when
//     the nodes change. It could otherwise be left without any node that it knows.
//
// # Bounds
//
//   - Keys, values and frames are held to the limits that the nodes name.
//   - A full connection makes callers wait.
//   - A client id whose oldest open write is sessionSpan numbers behind its newest gives way
//     to a fresh one.
//   - The pauses between attempts grow, with jitter: to half a second for connecting to a
//     node, to a fifth of a second for a call.
//   - A scan buffers the pages that docs/reference/limits.md#scans lists, plus what the streams'
//     flow control lets through. If its loop stands still, the nodes stop sending. They close
//     the streams after a while, and the client resumes.
//   - A watch queues changes for its loop: about 28 MiB, and 256 MiB for all watches of the
//     client (watch_queue.go). A watch whose queue is full pauses, and later catches up from
//     the nodes' history, so it does not delay the other watches of its stream.
//
// # Goroutines
//
// A connection has three: one connects and reads, one writes, and one checks the node's health.
// With cache leases, a fourth renews them. The client has one more, which closes idle connections.
//
// Calls, and the loops of scans and watches, run in the goroutines of their callers. Work that
// continues beside a caller, such as a hold or the renewal of a snapshot, is started by
// Client.spawn, and Close waits for it. Ephemeral keys have their own workers (register_keeper.go).
//
// # Streams
//
// All gRPC streams to a node use one connection. Calls share one stream. Watches share another,
// which has a reader and a writer (package watchmux), so an idle watch has no goroutine. A watch
// has one stream per shard only if it covers all keys and has filled its queue. A scan has its streams
// to itself, and later scans reuse them (package scanpool).
//
// # Locks
//
// They are taken in this order: topology.mu, conn.mu, and then one of requestNumbers.mu,
// shardTime.mu, random.mu, Session.mu, Client.life and those of a health record or a cache stripe.
// Nobody holds one while waiting for a channel, a timer or gRPC. Looking up a route takes
// none.
