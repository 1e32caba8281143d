// Package layoutcost estimates what sampled requests cost the busiest node of a cluster, for any
// division of the slots into shards. [Splits] uses the estimate to decide whether busy shards are split,
// and [PrefersOneShard] whether that is undone (docs/design/sharding.md). All functions are pure.
//
// # Invariants
//
//   - LC2: the requests that led to a split cause no return to one shard afterwards.
package layoutcost
