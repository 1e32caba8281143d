//go:build !race

package sim

const defaultScenarios, defaultLeaseScenarios, defaultPortScenarios = 50, 8, 6
