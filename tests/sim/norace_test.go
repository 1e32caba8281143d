//go:build !race

package sim

const defaultScenarios, defaultLeaseScenarios, defaultPortScenarios = 24, 3, 3
