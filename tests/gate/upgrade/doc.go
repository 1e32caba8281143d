// Package upgrade holds tests of upgrades on real processes. A cluster of the last release, built from
// the history, is replaced node by node by today's build under load, partly taken back, and finished.
// Nothing may be lost, and replicas must be equal after each step. make upgrade runs many rounds and
// kills the nodes. Package released has the tests of older clusters, which are migrated instead.
//
// The test fails without the Git history, as in a shallow clone.
package upgrade
