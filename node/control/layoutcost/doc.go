// Package layoutcost estimates what sampled requests cost the busiest node of a cluster, for any
// division of the slots into shards. [Advise] uses the estimate to suggest fewer shards, and [Splits] to
// decide whether busy shards are split (ADR 0120). All functions are pure.
//
// # Invariants
//
//   - LC1: the requests that led to an advice cause no split of the advised shards, at any rate.
//   - LC2: the requests that led to a split cause no advice afterwards.
package layoutcost
