// Package clientmem bounds the memory that a node holds for its clients, on all ports together.
// docs/design/overload.md has the reasons for its rules.
//
// A [Pool] counts the bytes against --max-client-memory. An [Account] is the part of one request or
// buffer. A [Wait] limits how long a client may keep such memory by being slow. Package kvserver/grpcmem applies
// all three to the buffers inside gRPC. [Pool.NewShare] counts and limits the part of one user.
//
// # Invariants
//
//   - CM1 No reservation takes the pool beyond its limit. Only a charge for memory that exists already
//     can do that, such as the result of a write that has been applied.
//   - CM2 Reservations that a client can prolong leave a quarter of the pool to the requests that the
//     node is working on, and the first [Allowance] bytes of an account are never refused. Slow clients
//     therefore cannot keep small requests out, except for writes that return values, which
//     [Account.Admit] refuses while that quarter is in use.
//   - CM3 A client that keeps the node waiting loses its memory: after [ScarceWait] while more than half
//     of the pool is in use, after [Lag] if its memory does not fit, and after [MaxWait] in any case.
//     No client is evicted for an account within its allowance.
//   - CM4 A request that exceeds what an idle node would give it is refused as too large, and not as
//     overloaded, at the latest when memory is no longer scarce.
//
// # Goroutines and locks
//
// A Wait has a timer, whose function End waits for. The lock of a Wait is taken before those of its
// accounts. The pool has no lock and no list of its accounts, so no cost grows with their number.
package clientmem
