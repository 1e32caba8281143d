// Package testtier tells a test whether make test, the gate or the soak is running it.
//
// A package's folder decides its first tier: tests/gate, tests/soak, or make test for all others.
// This package is for the exceptions, such as a slow test that needs private names, or one that
// tries more seeds in a later tier. The gate includes the quick packages, and the Makefile finds
// those that must run again in the soak.
//
// The variable TEST_TIER is quick, gate or soak. A plain go test runs at the size of the gate.
package testtier
