// Package placement plans which replica moves next, so that every shard has as many copies
// as it should, in different zones, and the nodes hold about as many each, and about as much
// data.
//
// It holds only pure functions. There is no stored plan: [Make] is asked again whenever something
// has changed, so that whoever leads the system shard goes on where its
// predecessor stopped. What a move consists of is the node's business. Only the [Copysets] are
// stored, because a shard takes several moves to get from one set to another.
//
// # Invariants
//
//   - PM1: a step never leaves a shard with fewer copies that run, in the end, than it had.
//   - PM2: steps come to an end. Each one brings a shard nearer to its number of copies, or
//     spreads it better over zones, or else evens out how many replicas two nodes hold, or
//     how much data.
//   - PM3: balancing stops where nodes differ by one, and begins where they differ by two; by
//     weight it begins where an exchange gains a fifth of what a node should hold. A cluster at
//     rest stays so.
//   - PM4: a node sends one snapshot at a time and receives one, or two for repairs, which go first. No
//     rebalancing starts while a repair waits.
//   - PM5: a node that is away pauses only its own shards, and its return undoes no move.
//   - PM6: a move keeps its source, unless its target is unfit or a repair needs the shard.
//   - PM8: with uniform keys, splits, moves and leader transfers come to rest at two to four
//     shards per node, and no node then leads or holds more than 1.25 times the mean.
//   - PM9: a restart, a drain or the replacement of a node never causes a split and then a merge, and a
//     number of shards that an operator chose holds until the cluster grows.
//   - PM10: copysets never cost a zone, and a repair does not wait for a node of the right set. At rest,
//     each replica of a data shard is in its shard's set or on a node that is in no set. An upgrade does
//     not turn copysets on.
//   - PM11: a reshard ends at the slot ranges of a new cluster, and freezes no slot twice unless a merge
//     fails. Nothing else undoes its steps.
//   - PM12: a reshard merges no shards that would be split again for their size or a table.
package placement
