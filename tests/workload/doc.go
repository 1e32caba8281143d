// Package workload is the work that clients do in tests in the manner of Jepsen:
// workloads that call the cluster through the client library and write down every
// call (package tests/history) for the checkers (package tests/checker).
//
// The same workloads work in the simulator and on real processes; they know neither
// of faults nor of verdicts. A World says what they work on.
//
// Every value is written once in a run, so that checkers know the write of whatever is
// read. Checkers have limits: workloads leave a key for a fresh one before it has more
// operations, or more of unknown outcome, than porcupine settles quickly.
//
// # Workloads
//
//	registers    puts, gets, deletes with and without conditions, from leaders,
//	             followers and through a cache
//	lists        transactions that append to lists in one slot, and read them
//	bank         transfers between accounts in one slot, and reads of all of them
//	set          unique keys, and scans of all of them
//	counters     additions through the repeating client
//	levels       reads in sessions, of bounded staleness and of any state, beside writes
//	watches      watches that run through, and that are left and taken up elsewhere
//	deadlines    keys with deadlines
//	locks        locks with fencing tokens
//	scans        scans in both orders beside writes
//	leases       locks of package client/lock
//	cache        reads under cache leases beside writes and follower reads
//
// The workloads of CrossNames spread their keys over shards, and mix transactions with single gets
// and writes:
//
//	cross-bank       bank, through Txn with CrossSlot, Update, GetMany and Scan
//	cross-lists      lists, likewise
//	cross-counters   additions to several counters at once, some of which have a TTL
//
// Only single operations show whether locks are respected. The bank's total must always be 0, all
// operations on lists must have one order that agrees with real time, and a retried addition must
// count once. In the cache workload, a hit is a violation if an operation that ended before it began
// has shown a later state of its key.
//
// NewDirectories mixes consistent scans, their later pages, View, Update and the comparisons of ranges
// with plain reads and writes, on a few keys with and without a hash tag. All operations on a directory
// must have one order that agrees with real time.
//
// # The read-through cache
//
// In the workload [Origin], the holders read a database through package readthrough, with two types that a
// rolling deployment swaps, and under a quota that evicts. Each writer is a process of its own. It is killed,
// paused for longer than its marks live, canceled or panics at one step of its write, and the database may
// apply its commit seconds later. Half of the writers have a rival on the same key.
//
// A read must show every version whose Change or invalidation was confirmed before it began (RT3, RT10),
// and every commit of a Change that is more than InDoubtTTL old (RT11). A key with that TTL in the row's
// slot measures this in shard time. If all clocks are right, real time counts too. Most rows have a TTL of
// a day and no later write, so that nothing hides a stale value. Neither type can decode the other (RT12).
//
// # Long runs
//
// Mix has plain operations on single keys, for long runs that look for lost writes. Start runs it, or
// any other workload, in the background of a test.
//
// # Ports
//
// NewThrough runs registers or counters through the HTTP and Redis ports as well, on shared keys. HTTP
// workers use conditions and idempotency keys. Redis workers use pipelines, WATCH, MULTI and scripts.
// A write is recorded as not applied whenever a port says so, so that a false claim is a violation.
// NewClocks sends the requests to those ports in whose answers one node's wrong clock would show.
// NewQueues uses lists on the plain Redis port as job queues do.
//
// The history must be linearizable across ports, and have no error that no fault explains. A run is
// incomplete unless each port averages two reads and two writes per second, and completes each
// special form of write, such as a script. NewPipelines checks the order of a pipeline across shards.
//
// A queue must not lose, duplicate or reorder an element, and each way of taking one must succeed. A
// pop of unknown outcome explains one missing element, if it was sent before that had to be gone. A
// move of unknown outcome explains none. Package groups is the workload for consumer groups.
//
// # Goroutines
//
// Work starts a workload's workers and waits for them; it ends soon after stop is
// closed, each worker when its call has returned. Watches go on until Settle.
package workload
