// Package testtier tells a test whether make test, the gate or the soak is running it.
//
// A package's folder decides its first tier: tests/gate, tests/soak, or make test for all others.
// This package is for the exceptions, such as a slow test that needs private names, or one that
// tries more seeds in a later tier. The Makefile finds the packages that use it, and runs them again
// in those tiers.
//
// The variable TEST_TIER is quick, gate or soak. A plain go test runs at the size of the gate.
package testtier
