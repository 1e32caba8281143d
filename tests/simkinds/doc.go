// Package simkinds is the table of the simulator's kinds of scenario. The tests in tests/sim take
// their numbers of seeds from it, make sim its names, and the soak its stages.
//
// To add a kind, write a test in tests/sim that calls eachSeed, and give it a row here. The test
// draws the plan from the seed and checks afterwards that its scenarios covered enough. What can run
// under random faults needs no kind: it is a feature of the kind random, in tests/sim/features.go.
package simkinds
