// Package headroom decides how much faster than the default rate a node sends repairs (ADR 0125).
//
// Time is divided into windows. After each, the sender gets a [Report] from itself and from every node
// whose clients its repairs can delay. Its [Governor] compares that with a baseline, which is measured
// while all senders of the cluster keep to the default rate. The comparison does not depend on whether
// the CPU, a disk or the network is scarce.
//
// The package has no goroutines, does no I/O and reads no clock.
package headroom
