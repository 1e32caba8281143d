// Package leasemodel checks the cache lease protocol of docs/design/caches.md by a breadth-first search of a small
// model: one key, up to two clients, two successive leaderships, and messages with any delay. In every
// reachable state, a client that could serve a hit must have the latest committed value.
//
// The model shares no code with the product. Its steps name the functions that they stand for, and
// must change with them. Each mutant breaks one rule and must lead to a stale hit. To see the shortest
// trace for each, run
//
//	go test -v ./tests/soak/leasemodel
//
// # Abstractions
//
//   - Time is discrete, and timers count down, so the search needs no bound on time. In each tick one
//     clock may stand still: a leader's at will, and a client's once in a leader's hold time.
//   - Raft is a committed state and a queue of proposals per leader. A ReadIndex round proves only
//     that no later leader has been elected, which is less than the real one does.
//   - Messages of different kinds overtake each other freely, which is more than a stream allows.
//   - Rules that only refuse or postpone a lease are left out: reservations, penalties, memory limits,
//     permissions and the client's policy. So are answers without a lease.
//   - A hit loads the entry and reads the clock in one step.
//
// Liveness, merges, recovery and the interplay of several keys or prefixes are not modeled.
package leasemodel
