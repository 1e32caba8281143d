package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func setFactor(t *testing.T, c *nodetest.Cluster, factor int) error {
	t.Helper()
	_, err := askController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.SetReplicationFactorResponse, error) {
		return admin.SetReplicationFactor(ctx, &adminv1.SetReplicationFactorRequest{ReplicationFactor: uint32(factor)})
	})
	return err
}

// awaitReplicas waits until each shard has exactly so many voters, all on running nodes, and these
// nodes store nothing else.
func awaitReplicas(t *testing.T, c *nodetest.Cluster, factor int) {
	t.Helper()
	problem := func() error {
		var m *shardmap.Map
		stored := 0
		for _, s := range c.Servers {
			if !s.Up() {
				continue
			}
			m = s.Node().Map()
			for _, g := range s.Node().Store().Groups() {
				rec, _ := m.Shard(g.Shard())
				if stored++; len(rec.Replicas) != factor || !slices.Contains(rec.Replicas, shardmap.Replica{ID: g.Replica(), Node: s.Node().Self().ID, Role: shardmap.Voter}) {
					return fmt.Errorf("%s runs replica %d of shard %d, and its map has %v", s.Name, g.Replica(), g.Shard(), rec.Replicas)
				}
			}
			if q := s.Node().Store().Quarantined(); len(q) > 0 {
				return fmt.Errorf("%s still stores %v", s.Name, q)
			}
		}
		if stored != factor*len(m.Records()) {
			return fmt.Errorf("%d replicas run of %v", stored, m.Records())
		}
		return nil
	}
	for end := time.Now().Add(3 * time.Minute); problem() != nil; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal(problem())
		}
	}
}

// joinNode adds a new node through a running one.
func joinNode(t *testing.T, c *nodetest.Cluster, through *nodetest.Server) *nodetest.Server {
	t.Helper()
	s := c.Add()
	s.Configure(seeds(through))
	startAll(t, s)
	await(t, s.Name+" joins", func() bool {
		_, member := s.Node().Map().Node(s.Node().Self().ID)
		return member
	})
	return s
}

func startAll(t *testing.T, servers ...*nodetest.Server) {
	t.Helper()
	for _, s := range servers {
		if err := s.Start(); err != nil {
			t.Fatal(err)
		}
	}
}

func (c kv) wantWritten(written [3]int) {
	c.t.Helper()
	for w, n := range written {
		if n == 0 {
			c.t.Errorf("writer %d wrote nothing", w)
		}
		for k := range n {
			c.wantValue(fmt.Sprintf("w%d/%d", w, k), "v")
		}
	}
}

func TestOneNodeGrowsToThreeAndSurvivesTheLossOfAny(t *testing.T) {
	for victim := range 3 {
		t.Run(fmt.Sprint("n", victim+1), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 1, Shards: 3, Configure: placing})
				dial(t, c, 0).put("first", "v")
				joinNode(t, c, c.Servers[0])
				joinNode(t, c, c.Servers[0])
				end := writeMeanwhile(t, c)
				time.Sleep(100 * time.Millisecond)
				if err := setFactor(t, c, 3); err != nil {
					t.Error(err)
				}
				awaitReplicas(t, c, 3)
				written := end()
				c.Servers[victim].Crash(0, rng(1))
				awaitServed(t, c) // includes the system shard
				client := dial(t, c, (victim+1)%3)
				client.wantValue("first", "v")
				client.wantWritten(written)
			})
		})
	}
}

func TestReplicationFactorRisesAndFallsUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 5, ReplicationFactor: 1, Configure: placing})
		end := writeMeanwhile(t, c)
		for _, factor := range []int{3, 5, 3, 1} {
			if err := setFactor(t, c, factor); err != nil {
				t.Error(err)
			}
			awaitReplicas(t, c, factor)
		}
		written := end()
		for _, s := range c.Servers {
			s.Crash(0, rng(1))
		}
		startAll(t, c.Servers...)
		dial(t, c, 0).wantWritten(written)
	})
}

func TestLoweringTheFactorRemovesUnreachableReplicasFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 3})
		c.Servers[2].Crash(0, rng(1))
		awaitServed(t, c)
		if err := setFactor(t, c, 1); err != nil {
			t.Fatal(err)
		}
		awaitReplicas(t, c, 1)
		startAll(t, c.Servers[2])
		awaitReplicas(t, c, 1)
	})
}

func TestImpossibleReplicationFactorsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 1})
		for factor, want := range map[int]error{0: kverr.Invalid, 8: kverr.Invalid, 3: kverr.Conflict, 1: nil} {
			if err := setFactor(t, c, factor); !errors.Is(err, want) {
				t.Errorf("factor %d: got %v, want %v", factor, err, want)
			}
		}
	})
}

func TestLoweringTheFactorRemovesQuarantinedReplicasWithRepairDisabled(t *testing.T) {
	for damaged := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1, Configure: func(_ int, c *config.Config) { c.RepairAfter = 0 }})
			store := c.Servers[damaged].Node().Store()
			g, _ := store.Group(2)
			store.Quarantine(g, errors.New("damaged"))
			if err := setFactor(t, c, 1); err != nil {
				t.Fatal(err)
			}
			awaitReplicas(t, c, 1)
		})
	}
}
