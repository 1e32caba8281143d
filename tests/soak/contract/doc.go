// Package contract holds black-box tests of the data contract on real kvnode
// processes in trouble: nodes are killed with SIGKILL and started again,
// leaderships are handed around, and connections are reset in the moment that an
// answer comes in, which is lost with them.
//
// TestAddsCountOnce increments counters and wants every number exactly once.
// TestWatchesMissNothing writes numbered changes and wants every watch to show, of
// each key, the numbers as they were written: none left out, repeated, out of
// order, or torn from its atomic group.
//
// Both are small in make test; make contract runs them at full size. A run states
// the faults that it had, and fails when there were too few: the load waits for
// them.
//
// TestLockedCommandsNeverOverlap repeats kvctl lock in five processes while nodes, and
// kvctl itself, are killed and paused.
//
// TestRestoresHaveWholeTransactions has no such faults. It takes backups and points
// in time of a bank that makes transfers across shards, and wants the exact total in
// each restore. make bank-backups runs it at full size.
//
// TestRG3_FileTreesStayIntact runs the file tree example through kills, pauses, splits and merges.
// TestRangeRates is the benchmark of make bench-ranges.
package contract
