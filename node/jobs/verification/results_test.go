package verification

import (
	"errors"
	"math"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

type systemReplica struct {
	catalog.Replica
	leads bool
}

func (r *systemReplica) Leads() bool { return r.leads }

func TestOnlyTheLeaderReportsResultsAndOnlyOfCurrentShards(t *testing.T) {
	m := fixture.Map(t, 1, fixture.Cluster, fixture.Shard(2, shardmap.Arc{To: 100}, 1), fixture.Shard(3, shardmap.Arc{From: 100, To: 200}, 1))
	system := &systemReplica{leads: true}
	r := NewResults(fixture.Holder(fixture.Dir(t), m), func() (catalog.Catalog, bool) { return catalog.New(system), true })
	err := r.Load(func(visit func(key, value []byte, version uint64) error) (err error) {
		for _, v := range []*adminv1.Verification{{Shard: 2, UnixUs: 20e6}, {Shard: 3, UnixUs: 30e6, Different: true}, {Shard: 9, UnixUs: 1, Different: true}} {
			entry := registry.VerificationEntry(v)
			err = errors.Join(err, visit(entry.Key, entry.Value, 1))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(100, 0)
	if got, age := r.Divergences(), r.OldestAge(now); len(got) != 1 || got[0].GetShard() != 3 || age != 80 {
		t.Errorf("the leader reports %v and an age of %v, want shard 3 and 80", got, age)
	}
	system.leads = false
	if got, age := r.Divergences(), r.OldestAge(now); len(got) != 0 || !math.IsNaN(age) {
		t.Errorf("a follower reports %v and an age of %v", got, age)
	}
}
