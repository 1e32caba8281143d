// Package lock provides distributed locks and leader election on a Ringfort cluster.
//
//	err := lock.Do(ctx, c, "report", func(ctx context.Context, l *lock.Lease) error {
//		return writeReport(ctx) // ctx is canceled if the lock may have been lost
//	})
//
// [Do] runs a function while holding a lock. [Lock] waits for a lock and [TryLock] does
// not; both return a [Lease], which you release with [Lease.Unlock].
//
// An election is a lock whose holder is the leader. Campaign with Lock and [WithValue], and
// resign with Unlock. [Current] returns the leader, and [Observe] reports every change.
//
// Always unlock a lock, even after the context that you acquired it with is done. The lease
// is renewed until it is unlocked or lost. Do unlocks automatically.
//
// # Guarantees
//
// A lock is a key with a TTL that the holder renews. Another client can acquire the lock as
// soon as it is released or, if the holder crashes, within one second after the TTL
// expires.
//
// [Lease.Context] is canceled before the key can expire: after the TTL minus a safety
// margin of 250 ms plus 5% of the TTL. This time is measured from just before the last
// acknowledged renewal was sent, on a clock that keeps running while the machine is
// suspended. A renewal that fails or has an unknown outcome does not shorten it. Two
// holders therefore never have live contexts at the same time, under these assumptions:
//
//   - The wall clocks of the shard's voters are within 150 ms of each other, so keep them
//     synchronized. One clock may be wrong by any amount if all other voters are reachable.
//     Otherwise the key can expire early by as much as the clock skew or, if nodes
//     restarted while the shard had no leader, by the duration of that outage.
//   - The Boot method of the client's clock keeps running while the machine is suspended,
//     as it does by default. Otherwise the holder overestimates its lease by the duration
//     of the suspension.
//   - The holder is running. After a pause of its process or machine, its context stays
//     live until the lease's timer has run; see "Fencing".
//   - Nothing else deletes or overwrites the key. The holder detects such a change only at
//     its next renewal, up to a third of the TTL later.
//
// # Fencing
//
// Canceling a context cannot stop a request that is already in flight, and a process can be
// paused between checking its context and writing. [Lease.Err] detects a pause sooner than
// Context does, but it cannot rule one out. A resource that must never have two writers
// must therefore reject writes from a former holder:
//
//   - For an external resource, send [Lease.Token] with each request. The token increases
//     with every holder. The resource must reject any token lower than the highest that it
//     has seen.
//   - For data in Ringfort, add [Lease.Guard] to the comparisons of a transaction. The
//     comparison holds only if the holder still has the lock when the transaction is
//     applied. Give the keys the hash tag of the lock, as in "{acct7}lock" and
//     "{acct7}balance", or commit with client.CrossSlot.
//
// # Failures
//
//   - If the shard has no leader for a long time, the holder's context is canceled with
//     [ErrLost] when the last renewal runs out. Waiters keep waiting.
//   - If the key is deleted or overwritten manually, the holder's context is canceled with
//     ErrLost at the next renewal. A waiter acquires the lock as soon as the key is gone.
//   - If the client is closed, the holder's context is canceled at the next renewal with an
//     error that matches ErrLost and [client.ErrClosed]. Waiters that use this client fail
//     with ErrClosed.
//   - If the holder's machine is paused for longer than the lease, its context is canceled
//     at most 250 ms after it resumes. A waiter may have acquired the lock in the meantime.
//
// Lost responses are harmless. The key's value contains a nonce, so Lock recognizes its own
// write and Unlock never deletes another holder's key. If Lock is canceled while a request
// is in flight, it waits for the result and releases the lock if it was acquired. This
// takes at most two seconds. If the cluster does not respond in that time, the error says
// so, and the key may remain until its TTL expires. In rare cases the key also remains
// because the network delivers a request after its caller has given up.
//
// # Waiting
//
// Locks are fair. Clients wait in a queue, and neither Lock nor TryLock overtakes it. The calls
// of one client share its place, and are served in order of arrival. At the front, a client gets
// one turn for each call that was waiting when it joined, but at most 16, and then queues again.
// A call that is about to reach its deadline yields to later calls of the same client.
//
// A release wakes only the client at the front. A waiter that crashes delays the others for at
// most three seconds. The queue consists of keys under "~lock-queue/", which have the permissions
// of the lock's key. Each waiting client has one ephemeral key there and one watch. If it cannot
// watch, for example because the nodes are at their limit, it polls instead.
//
// A client that cannot use the queue ignores it, and competes for the lock after a random delay.
// Mutual exclusion does not depend on the queue.
//
// # Goroutines
//
// A Lease runs two goroutines, one to monitor the clock and one to renew the key. Both exit
// when the lease's context is canceled, and Unlock waits for them. The waiting calls of a client
// share two more for each lock. The last call waits for them in Lock if it fails, and otherwise
// in Unlock.
package lock
