// Package upgrade holds tests of rolling upgrades on real processes: a cluster of each
// release, built from the history, is replaced node by node by today's build under
// load, partly taken back, and finished. Nothing may be lost, and replicas must be equal
// after each step.
//
// By default, it upgrades once from the latest release that has a lower cluster version than today's
// build. make upgrade runs many rounds from every release and kills the nodes. The test fails without
// the Git history, as in a shallow clone.
package upgrade
