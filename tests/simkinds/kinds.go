package simkinds

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Kind is a family of scenarios that are drawn from seeds.
type Kind struct {
	Name  string // as in make sim KIND=name
	Tests string // a regular expression for the whole names of its tests
	Quick int    // seeds in make test
	Gate  int    // seeds in the gate
	Cheap uint64 // the first seed in make test and the gate, if seed 1 costs too much for them
	Full  int    // fixed seeds in the soak
	Round int    // seeds in one round of the soak
	Share int    // its weight when the soak divides its time
	GiB   int    // the memory that one scenario may keep, if that is more than defaultGiB
}

const defaultGiB = 4

var kinds = []Kind{
	// The two cheap seeds have three nodes, and are dealt ports, queues, spread gets, mirrors, etcd and recreations.
	{Name: "random", Tests: "TestRandomScenarios", Quick: 1, Gate: 2, Cheap: 15079, Full: 54, Round: 18, Share: 24},
	{Name: "transactions", Tests: "TestTransactions", Gate: 1, Full: 5, Round: 5, Share: 6},
	{Name: "liveness", Tests: "TestP11_Liveness", Gate: 2, Full: 12, Round: 12, Share: 6},

	{Name: "backups", Tests: "TestBS1_ScheduledBackupsUnderFaults", Gate: 1, Full: 3, Round: 5, Share: 1},
	{Name: "backup-parts", Tests: "TestBS11_PartsOfBackupsUnderFaults", Gate: 1, Full: 10, Round: 10, Share: 1},
	{Name: "sharedrestores", Tests: "TestBK9_SharedRestoresSurviveTheirProcesses", Gate: 1, Full: 3, Round: 5, Share: 1},
	{Name: "checkpoints", Tests: "TestBK7_RestoresResumeUnderFaults", Gate: 1, Full: 3, Round: 5, Share: 1},
	{Name: "clones", Tests: "TestClonedDirectories", Gate: 1, Full: 12, Round: 10, Share: 1},
	{Name: "controllers", Tests: "TestWH8_AControllerNeverCreatesTooMany", Gate: 1, Full: 6, Round: 20, Share: 1},
	{Name: "directories", Tests: "TestRG3_DirectoriesUnderFaults", Gate: 1, Full: 6, Round: 12, Share: 3},
	{Name: "etcd", Tests: "TestNS2_EW1_EW2_LT1_NamespacesUnderFaults", Gate: 1, Full: 20, Round: 20, Share: 3},
	{Name: "flushes", Tests: "TestFL1_FlushesUnderFaults", Gate: 1, Full: 10, Round: 20, Share: 1},
	{Name: "followers", Tests: "TestNS7_WH11_MirrorsAndWatchersFollowThroughFaults", Gate: 1, Full: 10, Round: 20, Share: 1},
	{Name: "freezes", Tests: "TestFreezes", Gate: 1, Full: 2, Round: 5, Share: 1},
	{Name: "growth", Tests: "TestPM8_PM9_GrowthUnderFaults", Gate: 1, Cheap: 10, Full: 2, Round: 1, Share: 1},
	{Name: "history", Tests: "TestHF2_ConsumersMissNothing", Gate: 1, Cheap: 2, Full: 6, Round: 10, Share: 2},
	{Name: "leases", Tests: "TestCacheLeases", Gate: 1, Full: 8, Round: 3, Share: 1},
	{Name: "limits", Tests: "TestUL1_RefusalsAreTruthfulUnderFaults", Gate: 1, Full: 1, Round: 10, Share: 1},
	{Name: "networks", Tests: "TestP11_PartialNetworkFaults", Gate: 1, Full: 6, Round: 6, Share: 2},
	{Name: "outages", Tests: "TestL5_OutagesNeedNoSnapshot", Gate: 1, Full: 5, Round: 2, Share: 1},
	{Name: "shared-commits", Tests: "TestSharedCommitsAreRestored", Gate: 1, Full: 1, Round: 4, Share: 1},
	{Name: "queue-backups", Tests: "TestQueuesAreRestored", Gate: 1, Full: 1, Round: 4, Share: 1},
	{Name: "ranges", Tests: "TestVR1_RangedVerificationFindsAPlantedDifference", Gate: 1, Full: 12, Round: 4, Share: 1},
	{Name: "ranks", Tests: "TestCO7_RanksThroughAnUpgrade", Gate: 1, Full: 1, Round: 4, Share: 1},
	{Name: "readers", Tests: "TestRG7_RG8_RG9_ReadersSeeOneStateThroughStalls", Gate: 1, Full: 6, Round: 6, Share: 2},
	{Name: "read-through", Tests: "TestRT3_RT10_RT11_RT12_ReadThroughUnderFaults", Gate: 1, Full: 6, Round: 10, Share: 1},
	{Name: "reshards", Tests: "TestPM11_ReshardsUnderFaults", Gate: 1, Cheap: 3, Full: 3, Round: 3, Share: 1},
	{Name: "rollbacks", Tests: "TestDiskRollbacks", Gate: 1, Full: 25, Round: 10, Share: 1},
	{Name: "skew", Tests: "TestClockSkew", Gate: 1, Full: 2, Round: 6, Share: 1},
	{Name: "slow-followers", Tests: "TestFC.*", Gate: 1, Full: 2, Round: 1, Share: 1, GiB: 8},
	{Name: "standby-operators", Tests: "TestSB7_OperatorsAtRandom", Gate: 3, Full: 20, Round: 20, Share: 1},
	{Name: "standby", Tests: "TestSB1_StandbyUnderFaults", Gate: 1, Full: 2, Round: 6, Share: 1},
	{Name: "storms", Tests: "TestStorms", Gate: 1, Full: 3, Round: 2, Share: 1},
	{Name: "txn-rollbacks", Tests: "TestTransactionsDuringARollback.*", Gate: 1, Full: 3, Round: 3, Share: 1},
	{Name: "watches", Tests: "TestV2_WatchesAcrossRestarts", Gate: 1, Full: 10, Round: 5, Share: 1},
}

// All returns every kind.
func All() []Kind { return slices.Clone(kinds) }

// Pattern selects the kind's tests in go test -run.
func (k Kind) Pattern() string { return "^(" + k.Tests + ")$" }

// MemoryLimit is how many bytes one scenario may keep reachable.
func (k Kind) MemoryLimit() int64 { return int64(max(k.GiB, defaultGiB)) << 30 }

// Named returns the kind with the given name.
func Named(name string) (Kind, error) {
	var names []string
	for _, k := range kinds {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	return Kind{}, fmt.Errorf("the simulator has no kind %q; the kinds are %s", name, strings.Join(names, ", "))
}

// OfTest returns the kind that a test function belongs to.
func OfTest(test string) (Kind, error) {
	for _, k := range kinds {
		if regexp.MustCompile(k.Pattern()).MatchString(test) {
			return k, nil
		}
	}
	return Kind{}, fmt.Errorf("%s belongs to no kind of scenario; add a row to tests/simkinds", test)
}
