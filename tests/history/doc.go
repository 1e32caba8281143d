// Package history is the vocabulary of what clients did and what they were told.
//
// A test in the manner of Jepsen has clients work on a cluster while faults strike,
// writes down every call with its beginning, its end and its answer, and afterwards
// asks checkers (package tests/checker) whether the promises of docs/concepts/consistency.md can
// have been kept. This package is the writing down: Op is one call, or one message
// of a watch; Recorder collects them; Writer, Read and ReadFile keep them in files of
// one JSON object a line. It checks nothing and talks to no cluster, so the
// simulator and runs of real processes use it alike.
//
// # How to write an operation down
//
//   - Times are since the start of the run, by one clock that never goes back: take
//     them with the same time.Since for all clients of a history.
//   - Call is taken before the call is made and Return after it has returned. To
//     swap that, or to take them late, hides anomalies; to take them early or to
//     round them makes good histories look bad.
//   - A failed write of which the client says that it is in doubt is Unknown; one that
//     certainly was not applied is NotApplied; one whose condition did not hold is
//     Refused, and Version is then what the key had (0 if it was absent). So is an
//     Expire or Persist of an absent key. Reads that failed are NotApplied.
//   - Give every write a value that no other write has: most checkers find the write of
//     a value by the value. An empty Value means that the key was absent; workloads
//     write no empty values.
//   - Every client waits for its operation before it begins the next one, except
//     within a pipeline. Give each goroutine a Client number of its own.
//
// # Workloads
//
// One type serves them all; a workload uses the fields it needs.
//
//	workload       operations
//	register       Put, Get, Delete, with If or without
//	append-list    Txn, whose leaves are Append and Get with a List
//	bank           Txn, whose leaves are Add, or Get of all accounts; Scan of all accounts
//	cross-counters Txn, whose leaves are Add, Expire or Get; Add, Expire
//	set            Put of keys that nobody else writes, Scan of all of them
//	counter        Add
//	read levels    Get with Level, Bound and Session
//	cache          Get, with AsOf instead of View if it is a hit; Put, Delete, Add, Txn
//	watch          Watch, then Changes, Progress and Reset, as they came
//	deadlines      Put with TTL, Expire, Persist, Get; and watches for EventExpire
//	lock           Acquire, Release, Use, each with the fencing Token
//	scan           Scan, with the Items in the order in which they came
//	directories    Txn, whose leaves are Get, Put, Delete and Add, or have a Range
//
// A list has no verb of its own in the client library: an append reads the keys,
// writes them longer and compares their versions, all in one transaction. It is
// written down as one Txn with Call before the reads; if a compare fails it is
// Refused.
//
// # Locks
//
// Recorder and Writer have a mutex each and may be used by many goroutines. What
// Recorder.Ops returns must not be changed.
package history
