// Package leaderlease lets a shard's leader serve linearizable reads without asking the voters.
//
// A ReadIndex round that began at time t proves that every later leader is elected after t. If those
// leaders wait for [Hold] before they serve, this one may read alone until t + [Duration]. A switch in
// the shard's log tells them whether to wait. docs/design/reads.md has the argument, and
// tests/gate/leadermodel an exhaustive model.
//
// The package has no goroutines and reads no clock. All times are readings of clock.Clock.Boot.
//
// # Invariants
//
//   - LL1: a lease lasts 250 ms on CLOCK_BOOTTIME from before a confirmed round began. The clock is read
//     after the read has arrived.
//   - LL2: a leader uses its lease only if the latest switch that it proposed is on and applied.
//   - LL3: a leader that finds the switch on after its first entry serves and proposes nothing until 300 ms
//     after its election. A recovery waits regardless of the switch.
//   - LL4: a leader gives its lease up before it proposes to turn the switch off, to split or to freeze.
//   - LL5: a lease does not cover a key that an unapplied entry of the leader may change.
//   - LL6: only clients' gets use a lease. Whatever needs proof of leadership takes a round.
package leaderlease
