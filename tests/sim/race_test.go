//go:build race

package sim

// The race detector makes a scenario about ten times slower, so make race runs fewer.
const defaultScenarios, defaultLeaseScenarios, defaultPortScenarios = 40, 2, 1
