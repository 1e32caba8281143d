package repair

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// These tests recover the system shard from a replica that is behind what the other nodes know.

// A replica of the system shard that has missed a move has also missed the id that the move took.
func TestARecoveredSystemShardDoesNotReuseReplicaIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1})
		system, others := c.Holders(shardmap.SystemShard)
		c.PlaceOn(t, 2, others[:3]...)
		time.Sleep(5 * time.Second)
		lagging := system[0]
		if err := lagging.Stop(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if _, err := c.Move(t, 2, others[2], others[3]); err != nil {
			t.Fatal(err)
		}
		c.LeadBy(t, 2, others[0])
		nodetest.LoseNodes(system[1:]...)
		nodetest.StartNodes(t, lagging)
		time.Sleep(20 * time.Second)
		c.RecoverSystemOn(t, lagging)
		time.Sleep(2 * time.Minute)
		g, _ := c.Leader(shardmap.SystemShard).Node().Store().Group(shardmap.SystemShard)
		if _, err := registry.Build(g.ScanLocal); err != nil {
			t.Errorf("the system shard makes no map any more: %v", err)
		}
	})
}

// A system shard that is recovered from a replica that lags forgets moves. A follower that missed
// them too must still hear its leader.
func TestAFollowerHearsALeaderThatTheMapHasForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 9, Shards: 1})
		system, others := c.Holders(shardmap.SystemShard)
		c.LoseReplicas(2)
		shard := c.MustRecreate(t, 2) // its member epoch is above the margin from now on
		c.AwaitReplicas(t, 3)
		behind, fresh := others[0], others[3:5]
		c.PlaceOn(t, shard, others[:3]...)
		time.Sleep(5 * time.Second)
		if err := errors.Join(system[0].Stop(), behind.Stop()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		for i, to := range fresh {
			if _, err := c.Move(t, shard, others[1+i], to); err != nil {
				t.Fatal(err)
			}
		}
		nodetest.LoseNodes(system[1:]...)
		nodetest.StartNodes(t, system[0])
		time.Sleep(20 * time.Second)
		c.RecoverSystemOn(t, system[0])
		time.Sleep(5 * time.Second)
		nodetest.StartNodes(t, behind)
		time.Sleep(3 * time.Minute)
		leader := c.Leader(shard)
		led, _ := leader.Node().Store().Group(shard)
		g, _ := behind.Node().Store().Group(shard)
		mapped, _ := behind.Node().Map().Shard(shard)
		if _, hears := g.Leader(); !hears || g.Record().MemberEpoch != led.Record().MemberEpoch || mapped.MemberEpoch != led.Record().MemberEpoch {
			t.Errorf("the follower has member epoch %d (hears a leader: %v), its leader %d, the map %d",
				g.Record().MemberEpoch, hears, led.Record().MemberEpoch, mapped.MemberEpoch)
		}
	})
}

// The versions of a rebuilt system shard count writes instead of following the clock. If it is later
// recovered from a replica that lags, its maps and access tables must still be the newest.
func TestARevocationAfterASystemShardRecoveryTakesEffect(t *testing.T) {
	for _, rebuilt := range []bool{false, true} {
		t.Run(fmt.Sprint("rebuilt=", rebuilt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1})
				if rebuilt {
					c.LoseReplicas(shardmap.SystemShard)
					c.RebuildSystem(t, func(i int) adminv1.AdminClient { return c.Client(t, i) })
					c.AwaitReplicas(t, 3)
				}
				setUsers := func(names ...string) *adminv1.SetAccessResponse {
					table := new(adminv1.AccessTable)
					for _, name := range names {
						table.Users = append(table.Users, &adminv1.AccessUser{Name: name})
					}
					resp, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.SetAccessResponse, error) {
						was, err := admin.GetAccess(ctx, &adminv1.GetAccessRequest{})
						if err != nil {
							return nil, err
						}
						return admin.SetAccess(ctx, &adminv1.SetAccessRequest{Table: table, IfVersion: was.GetVersion()})
					})
					if err != nil {
						t.Fatal(err)
					}
					return resp
				}
				setUsers("billing")
				time.Sleep(time.Second)
				system, others := c.Holders(shardmap.SystemShard)
				lagging := system[0]
				nodetest.LoseNodes(lagging)
				for range 3 { // ordinary work while one replica is down
					c.PlaceOn(t, 2, others...)
					c.PlaceOn(t, 2, system[1], system[2], others[0])
				}
				c.PlaceOn(t, 2, others...)
				held := setUsers("orders", "billing").GetVersion()
				nodetest.LoseNodes(system[1:]...)
				nodetest.StartNodes(t, lagging)
				time.Sleep(20 * time.Second)
				c.RecoverSystemOn(t, lagging)
				time.Sleep(time.Minute)
				rec, _ := others[0].Node().Map().Shard(shardmap.SystemShard)
				if g, _ := c.Leader(shardmap.SystemShard).Node().Store().Group(shardmap.SystemShard); rec.MemberEpoch != g.Record().MemberEpoch {
					t.Errorf("the nodes ignore the maps of the recovered system shard: they have %v, it is %v", rec, g.Record())
				}
				if revoked := setUsers("orders"); revoked.GetVersion() <= held {
					t.Errorf("the revocation succeeded with version %d, which nodes that hold %d ignore; reported as behind: %d of 6 (2 are down)",
						revoked.GetVersion(), held, len(revoked.GetBehind()))
				}
			})
		})
	}
}

// After a crash a replica has applied only what was flushed, but its log has everything.
func TestARebuiltSystemShardIsRecoveredFromAReplicaThatRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1})
		c.LoseReplicas(shardmap.SystemShard)
		c.RebuildSystem(t, func(i int) adminv1.AdminClient { return c.Client(t, i) })
		c.AwaitReplicas(t, 3)
		system, others := c.Holders(shardmap.SystemShard)
		c.PlaceOn(t, 2, system...)
		c.PlaceOn(t, 2, others...)
		time.Sleep(2 * time.Second)
		nodetest.LoseNodes(system...)
		nodetest.StartNodes(t, system[0])
		time.Sleep(20 * time.Second)
		c.RecoverSystemOn(t, system[0])
	})
}
