package sim

import "testing"

// While the links of one node stay faulty without being cut, the others serve every client in time.
func TestP11_PartialNetworkFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) { runPlan(t, newNetworkPlan(seed)) })
}
