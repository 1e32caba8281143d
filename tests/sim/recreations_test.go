package sim

import "testing"

func TestNS7_WH11_MirrorsAndWatchersFollowThroughFaults(t *testing.T) {
	total := newTotal()
	var reports []Report
	eachSeed(t, func(t *testing.T, seed uint64) {
		report := runPlan(t, newFollowerPlan(seed))
		total.add(report)
		reports = append(reports, report)
	})
	summarize(t, "%d snapshots of mirrors, %v\n%d splits, %d merges, faults %v", total.Copies, total.Etcd, total.Splits, total.Merges, total.Faults)
	checkCoverage(t, map[string][]Report{"mirrors": reports, "recreations": reports})
}
