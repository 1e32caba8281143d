// Package leaderlease lets a shard's leader serve linearizable reads without asking the voters.
//
// A ReadIndex round that began at time t proves that every later leader is elected after t. If those
// leaders wait for [Hold] before they serve, this one may read alone until t + [Duration]. A switch in
// the shard's log tells them whether to wait. docs/design/reads.md has the argument, docs/internals/invariants.md the rules
// LL1 to LL6, and tests/gate/leadermodel an exhaustive model.
//
// The package has no goroutines and reads no clock. All times are readings of clock.Clock.Boot.
package leaderlease
