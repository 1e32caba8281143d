package torture

import (
	"errors"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

func TestALockOrRecordOnAnyReplicaIsNoticed(t *testing.T) {
	for _, locks := range []*adminv1.LockStatus{nil, {LockedKeys: 1}, {OpenTransactions: 1}} {
		err := locksOf("n1", &adminv1.NodeStatusResponse{Replicas: []*adminv1.ReplicaStatus{{}, {Locks: locks}}})
		if errors.Is(err, errLocked) != (locks != nil) {
			t.Errorf("%v: %v", locks, err)
		}
	}
}

func TestARunWithoutCrossShardTransactionsIsIncomplete(t *testing.T) {
	r := &run{
		Options: Options{Workloads: []string{workload.CrossBank}, Duration: time.Minute},
		view:    &view{arcs: map[shardmap.ShardID]shardmap.Arc{1: {To: 4096}, 1 + secondHalf: {From: 4096, To: 8192}, 2: {From: 8192, To: shardmap.Slots}}},
	}
	for _, c := range []struct {
		name     string
		to       shardmap.ShardID
		outcome  history.Outcome
		returned time.Duration
		counts   bool
	}{
		{"acknowledged", 2, history.Done, time.Second, true},
		{"within a shard", 1 + secondHalf, history.Done, time.Second, false},
		{"unknown", 2, history.Unknown, time.Second, false},
		{"after the faults", 2, history.Done, time.Hour, false},
	} {
		rep := &Report{Shards: 2, histories: map[string][]history.Op{workload.CrossBank: {{
			Kind: history.Txn, Outcome: c.outcome, Return: c.returned,
			Leaves: []history.Leaf{{Kind: history.Add, Key: r.view.keyIn(1, "k")}, {Kind: history.Add, Key: r.view.keyIn(c.to, "k")}},
		}}}}
		if r.countTransactions(rep); (rep.Transactions == 1) != c.counts || (len(rep.Trouble) == 0) != c.counts {
			t.Errorf("%s: %d transactions, %q", c.name, rep.Transactions, rep.Trouble)
		}
	}
}

func TestHalfOfTheFailpointsAreACoordinators(t *testing.T) {
	hits := make(map[string]int)
	for _, at := range failpoint.All() {
		hits[string(at)] = 1
	}
	chosen := make(map[failpoint.Name]int)
	for n := range 1000 {
		chosen[failpoint.Name(chooseSite(hits, n))]++
	}
	for _, at := range failpoint.All() {
		if chosen[at] == 0 || slices.Contains(failpoint.OfCoordinator(), at) && chosen[at] < 500/len(failpoint.OfCoordinator()) {
			t.Errorf("%s was chosen %d times of 1000", at, chosen[at])
		}
	}
}
