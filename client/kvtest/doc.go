// Package kvtest provides an in-memory Ringfort server for unit tests of code that uses
// package client:
//
//	func TestCart(t *testing.T) {
//		c := kvtest.NewServer(t).Client() // both are closed when the test ends
//		cart := NewCart(c)
//		…
//	}
//
// The server is not a mock. It runs the request handling and the state machine of a real
// node, and a real client connects to it with gRPC over an in-memory connection.
// Conditions, counters, transactions, TTLs, request IDs, scans and watches therefore behave
// as they do in production, including their errors and limits. A server starts in about a
// millisecond.
//
// # Differences from a cluster
//
// The server is a single node that leads every shard, without Raft or disks. Nothing is
// replicated, leaders do not change and shards do not split. Tests cannot show durability
// or performance. All consistency levels work and Item.Served is accurate, but the only
// replica never lags, so it never returns stale data.
//
// The server does have several shards. As in a cluster, a transaction across shards uses
// two-phase commit and locks its keys, a Txn across slots fails with [client.ErrCrossSlot]
// unless it has [client.CrossSlot], and a scan reads each shard at a different moment.
// Watches are ordered and resumable, and a watch that falls behind [WithWatchHistory] gets
// [client.ErrCompacted] or a Reset. Writes are applied exactly once, which you can test
// with [Server.DropReply].
//
// To test how the function of [client.Client.Update] copes with a conflict, write one of the
// keys that it has read through the client itself, during its first run.
//
// There is no Redis port. [Server.SetHashField] creates a collection.
//
// # Time
//
// TTLs are measured in shard time. By default this is the system clock, or the clock of the
// [testing/synctest] bubble in which the server was created, and keys expire automatically.
// With [WithVirtualTime], shard time moves only when the test calls [Server.Advance]. Keys
// then expire exactly at their expiration time, their events are on the way to watches when
// Advance returns, and versions are the same in every run.
//
// Advance is a jump in time, as if all processes had been suspended: nobody renews a lock
// meanwhile, even over many small steps. Without Advance, no cache lease expires, so after
// disconnecting a lease holder, advance by two seconds before writing its keys. To let time
// pass while clients keep running, use time.Sleep in a bubble instead of virtual time.
//
// The keys of [client.Client.Register] always follow package time. To see them expire, cut
// their client off with [Server.Disconnect].
//
// All features work both inside and outside a bubble. A server created in a bubble must be
// used only in that bubble.
//
// # Fault injection
//
// [Server.FailNext], [Server.Delay] and [Server.DropReply] inject a fault into the next
// request that matches a [Match] by kind, key or key prefix:
//
//	s.FailNext(m, client.ErrNoSpace) // reject the request without applying it
//	s.Delay(m, d)                    // hold the request for d, or until Lift
//	s.DropReply(m)                   // apply the request but lose the response
//
//	// Reject every attempt until the call times out.
//	s.FailNext(kvtest.Match{Times: kvtest.Forever}, client.ErrUnavailable)
//
// The client retries whenever that is safe, so the code under test does not see many of
// these faults. To produce [client.ErrInDoubt], make the write with
// [client.WithoutRequestID] or let its context expire.
//
// # Cleanup
//
// Clients from [Server.Client] are closed automatically. Before the test ends, close
// everything that you opened with [Server.Dial] and exit all Watch loops.
//
// # Limits
//
// The amount of data is not limited. All other limits are the defaults of a node, including
// 16,384 clients and 64 concurrent scans. Each shard retains [WithWatchHistory] versions for
// watches, up to 4 MiB. The server closes a scan or watch stream that the client has not
// read for 30 seconds, and the client then resumes it.
package kvtest
