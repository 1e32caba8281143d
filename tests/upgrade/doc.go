// Package upgrade holds tests of rolling upgrades on real processes: a cluster of each
// release, built from the history, is replaced node by node by today's build under
// load, partly taken back, and finished. Nothing may be lost, and replicas must be equal
// after each step.
//
// It is small in make test; make upgrade runs many rounds, in which nodes are killed.
// Without the history, as in a shallow clone, it is skipped and says so.
package upgrade
