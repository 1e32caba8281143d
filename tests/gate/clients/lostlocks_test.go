package clients

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// The shards of a cluster of two, as a transaction over both sees them.
const homeShard, participantShard shardmap.ShardID = 2, 3

// lostShard is a shard that permanently loses its quorum after a step of a transaction that changes
// one key in each shard from "old" to "new".
type lostShard struct {
	shard    shardmap.ShardID
	after    failpoint.Name
	recreate bool // no replica survives; otherwise one does, and the shard is recovered from it

	wantHome, wantParticipant string
}

// Repairing a lost shard ends its transactions. They stay atomic if a replica has all their steps.
func TestRepairingALostShardEndsItsTransactions(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for name, c := range map[string]lostShard{
		"recover the home before the commit":  {homeShard, failpoint.TxnPrepared, false, "old", "old"},
		"recover the home after the commit":   {homeShard, failpoint.TxnCommitted, false, "new", "new"},
		"recover the participant":             {participantShard, failpoint.TxnCommitted, false, "new", "new"},
		"recreate the home before the commit": {homeShard, failpoint.TxnPrepared, true, "", "old"},
		"recreate the home after the commit":  {homeShard, failpoint.TxnCommitted, true, "", "old"},
		"recreate the participant":            {participantShard, failpoint.TxnCommitted, true, "new", ""},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

func putBoth(txn *client.Txn, x, y, value string) *client.Txn {
	return txn.Then(client.OpPut(x, []byte(value)), client.OpPut(y, []byte(value)))
}

func (l lostShard) run(t *testing.T) {
	points := &failpoint.Set{}
	c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Failpoints: func(int) *failpoint.Set { return points }})
	kept, lost := c.Holders(shardmap.SystemShard)
	intact := homeShard + participantShard - l.shard
	c.PlaceOn(t, intact, kept...)
	c.PlaceOn(t, l.shard, lost...)
	if !l.recreate { // a follower survives, so that a lost home has no coordinator left
		survivor := slices.IndexFunc(lost, func(s *nodetest.Server) bool { return s != c.Leader(l.shard) })
		lost = slices.Delete(lost, survivor, survivor+1)
	}
	user, homeKey, participantKey := newLeaseUser(t, c), c.KeyOf(homeShard), c.KeyOf(participantShard)
	write := func(value string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := putBoth(user.Txn(), homeKey, participantKey, value).Commit(ctx, client.CrossSlot())
		return err
	}
	if err := write("old"); err != nil {
		t.Fatal(err)
	}

	points.Hook(func(n failpoint.Name) {
		if n == l.after {
			time.Sleep(100 * time.Millisecond) // virtual time, in which every replica receives the step
			for _, s := range lost {
				s.CutPowerNow(0, nil)
			}
		}
	})
	if err := write("new"); err == nil {
		t.Fatalf("the transaction was acknowledged without shard %d", l.shard)
	}
	points.Hook(nil)
	nodetest.LoseNodes(lost...)
	unfinished := func() bool {
		g, _ := c.Leader(intact).Node().Store().Group(intact)
		return g.Locks().Busy()
	}
	if !unfinished() {
		t.Fatalf("shard %d has ended the transaction on its own", intact)
	}
	g, _ := c.Leader(intact).Node().Store().Group(intact)
	if st := g.Locks().Stats(); st.Keys > 0 && st.Oldest.HomeShard != l.shard {
		t.Errorf("the status says that the lock waits for shard %d", st.Oldest.HomeShard)
	}

	if l.recreate {
		c.MustRecreate(t, l.shard)
	} else {
		c.RecoverFound(t, l.shard)
	}
	nodetest.Await(t, "the transaction ends", func() bool { return !unfinished() })
	raw := c.Client(t, kept[0].Index)
	raw.WantValue(homeKey, l.wantHome)
	raw.WantValue(participantKey, l.wantParticipant)
	if err := write("newer"); err != nil {
		t.Errorf("a transaction after the repair: %v", err)
	}
}
