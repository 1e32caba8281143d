// Package checker decides whether a history (package tests/history) can have come
// about while the promises of docs/concepts/consistency.md were kept.
//
// A checker is a function of a history that returns a Verdict: what is wrong, by the
// name of the anomaly, with the operations that show it, bounded in number. It knows
// nothing of clusters and faults, so the simulator and runs of real processes use the
// same ones:
//
//	err := checker.Join(checker.Versions(ops), checker.Shards(ops), checker.Watch(ops))
//
//	checker      of                                        a file of its own
//	Register   keys, by porcupine                        register.go
//	Versions   keys, by their versions                   versions.go
//	Shards     shards, by versions and views             shards.go
//	Append     transactions on lists, by Elle's method   append.go, appendgraph.go, cycle.go
//	Bank       transfers and whole reads                 bank.go
//	Set        inserts and whole reads                   set.go
//	Counter    additions                                 counter.go
//	Sums       additions, by their versions              sums.go
//	Pipelines  the order within a pipeline               pipelines.go
//	Queue      pushes, pops and moves between lists      queue.go
//	Levels     reads at all levels                       levels.go
//	Cache      lease hits and other reads, by versions   cache.go
//	Sessions   reads in sessions                         sessions.go
//	TTL        deadlines                                 ttl.go
//	Lock       locks with fencing tokens                 lock.go
//	Watch      watches                                   watch.go
//	Scan       scans                                     scan.go
//	Ranges     transactions with ranges, by porcupine    ranges.go
//	Kept       what is there in the end                  kept.go
//	Errors     operations that failed                    errors.go
//
// ByLeaf divides transactions over several slots, which have no common version, for the
// checkers of single keys.
//
// # What a verdict is worth
//
// A violation is certain, as far as the history was written down as package history
// asks: an operation of unknown outcome may have taken effect or not, at any time after
// its call, and a checker never takes that for a fault. No violation means that none was
// found. What a checker does not understand it leaves out, as each says; Verdict.Checked
// tells how many operations it had a say about, and a run should fail when that is
// none. No checker can tell that a run was too quiet to bring anything about.
//
// All but Register and Ranges take n log n time and hold a history once; they keep pointers into
// it. Those two are exact, and exponential where a bad key has many unknown operations:
// keep to MaxOpsPerKey and MaxUnknownPerKey.
//
// # How they work
//
// Versions do most of the work: every write of a shard gets a higher one than all
// before, and every answer tells the version that it shows. timeline.go puts what a
// history tells of a key in the order of its versions, once for all checkers: known
// states, and loose writes whose place nobody knows. sweep (group.go) compares each
// operation with the highest of those that had ended before it began.
//
// # How they are tested
//
// TestHandMadeHistories has a row for each way to be wrong, which must be rejected by
// the name of its anomaly, and rows that look wrong and are not. To add a check, begin
// with the row. TestGeneratedHistories accepts what correct models do, and rejects it
// once one thing in it is broken.
package checker
