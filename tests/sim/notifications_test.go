package sim

import "testing"

func TestKN1_NotificationsUnderFaults(t *testing.T) {
	total := newTotal()
	eachSeed(t, func(t *testing.T, seed uint64) {
		p := newPortPlan(seed)
		p.Loads = []string{notifiedClients}
		total.add(runPlan(t, p))
	})
	summarize(t, "%v", total.Traffic)
}
