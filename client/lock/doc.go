// Package lock has locks and leader elections for programs that share a Ringfort cluster.
//
//	err := lock.Do(ctx, c, "report", func(ctx context.Context, l *lock.Lease) error {
//		return writeReport(ctx) // nobody else does meanwhile; ctx ends when that is no longer certain
//	})
//
//	to                             call
//	work while holding a lock      Do
//	take one and keep it           Lock, which waits, or TryLock; then Lease.Unlock
//	campaign in an election        Lock, WithValue
//	resign                         Lease.Unlock
//	know who leads, or has a lock  Current; Observe for every change
//
// # What a holder can rely on
//
// A lock is a key with a deadline, which the holder renews. Another one can take the lock at
// once when it is released, and within a second after the TTL when its holder has died.
//
// Lease.Context ends before the key can be gone: after the TTL less 250 ms and a twentieth.
// The time counts from before the last acknowledged renewal was sent, on a clock that goes on
// while the machine is suspended. A renewal that fails, or whose outcome is unknown, does not
// shorten it. So no two holders have a Context that goes on at the same time, as long as
//
//   - the wall clocks of the shard's voters are at most 150 ms apart, or one of them is
//     wrong by any amount and no other is out of reach. Otherwise the key may be gone
//     early: by as far as they are apart, or, if the shard had no leader and nodes were
//     restarted, by as long as that took.
//   - Boot of the client's clock goes on while the machine is suspended, as the default does. If it
//     stands still, the holder believes for that much longer that it has the lock.
//   - nobody deletes or overwrites the key by hand. The holder notices that at its next
//     renewal, after a third of the TTL.
//
// A context cannot stop a request that is under way. And a process may be paused after it has
// looked at its context and before it writes; Err notices a pause earlier than Context, but
// cannot rule one out either. So a resource that two must never write to has to refuse the
// one that comes late:
//
//   - Lease.Token rises with every holder. Send it along, and let the resource refuse
//     requests under a lower token than the highest that it has seen.
//   - Data in Ringfort itself needs no token. A transaction with Lease.Guard among its
//     compares is applied only if the holder still has the lock at that moment. Its keys
//     must share the hash tag of the lock's key: "{acct7}lock", "{acct7}balance".
//
// # When something goes wrong
//
//	what happens                       the holder's context ends         those who wait
//	the shard has no leader for long   when the last renewal runs out,   go on waiting
//	                                   with ErrLost
//	the key is deleted or overwritten  at the next renewal, with         have the lock when the
//	by hand                            ErrLost                           key is gone
//	the client is closed               at the next renewal, with         end with ErrClosed
//	                                   ErrLost and ErrClosed
//	the holder's machine stood still   at most 250 ms after it goes on   had the lock meanwhile
//
// A lost answer does no harm: the value of the key has a nonce, by which Lock finds its own
// write, and Unlock deletes no other. A Lock that is cancelled while a request is under way
// waits for its end, and releases the lock if it got it. That takes two seconds at most. If
// the store does not answer in that time, the error says so, and the key may be there until
// its TTL is over. Rarely, the same happens when the network delivers a request after its
// caller has given up.
//
// # Those who wait
//
// Waiting is a watch, which costs three small events in a TTL. There is no queue: who gets the
// lock next is chance.
//
// When a lock is released, the waiters do not all try at once. Each draws a random delay of up
// to half a second, the longer the more wait, and does not try if it learns meanwhile that
// another one was faster. Of 1,000 waiters some ten try each time that the lock changes hands.
// Only the first few times, before their number is known, many do. A single waiter gets the
// lock at once. Each waiter has a watch open, of which a node serves 4,096.
//
// # Duties of the caller
//
// Unlock every lock, also when its context has ended: until then, or until it is lost, it
// is renewed. Do does so by itself. Keep the nodes' clocks synchronized.
//
// # Goroutines and locks
//
// A Lease has two goroutines, one that watches the clock and one that renews; both end with
// its context, and Unlock waits for them. Lock waits for its own before it returns.
package lock
