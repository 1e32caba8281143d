package clients

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// writeBacklog makes a history of 400 KiB, and leaves almost no data. The result checks that a
// watch from before it gets every change once, and in order per key.
func (a application) writeBacklog() (verify func()) {
	const keys, rounds = 8, 6
	value := func(key string, round int) string { // random, because the history is compressed
		text := make([]byte, (rounds-1-round)*3400)
		_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, key, round))).Read(text) // it never fails
		return string(text)
	}
	a.put("first", "1")
	_, token := a.scan()
	for i := range keys * rounds {
		key := fmt.Sprint("backlog/", i%keys)
		a.put(key, value(key, i/keys))
	}
	return func() {
		a.t.Helper()
		ctx, cancel := context.WithTimeout(a.t.Context(), 5*time.Minute)
		defer cancel()
		seen, total := make(map[string]int), 0
		for ch, err := range a.Watch(ctx, client.All(), client.From(token)) {
			if err != nil {
				a.t.Fatalf("after %d changes: %v", total, err)
			}
			for _, e := range ch.Events {
				if string(e.Value) != value(e.Key, seen[e.Key]) {
					a.t.Fatalf("change %d of %s has %d bytes", seen[e.Key], e.Key, len(e.Value))
				}
				seen[e.Key]++
				total++
			}
			if total == keys*rounds {
				return
			}
		}
	}
}

// slowTransfers makes the backlog take about 12 seconds.
func slowTransfers(_ int, c *config.Config) { c.SnapshotRate = 32 << 10 }

func moveAllReplicas(t *testing.T, c *nodetest.Cluster, shard shardmap.ShardID) (from []*nodetest.Server) {
	t.Helper()
	from, to := c.Holders(shard)
	for i := range from {
		if _, err := c.Move(t, shard, from[i], to[i]); err != nil {
			t.Fatal(err)
		}
	}
	return from
}

func TestHF6_ATokenSurvivesMovingEveryReplica(t *testing.T) {
	for _, factor := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 2 * factor, ReplicationFactor: factor, Shards: 1, Configure: slowTransfers})
			verify := openApplication(t, c).writeBacklog()
			if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err != nil {
				t.Fatal(err)
			}
			former := moveAllReplicas(t, c, 2)
			if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2}); err != nil { // the other half follows
				t.Fatal(err)
			}
			for _, s := range former {
				if files := s.Node().Store().Engine().History().Stats().Files; files > 0 {
					t.Errorf("%s has no data shard, but %d history files", s.Name, files)
				}
			}
			for _, s := range c.Servers {
				s.Crash(0, nil)
			}
			nodetest.StartNodes(t, c.Servers...)
			verify()
		})
	}
}

func TestHF6_ShrinkingAClusterKeepsTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 2, ReplicationFactor: 1, Shards: 1, Configure: slowTransfers})
		verify := openApplication(t, c).writeBacklog()
		first, _ := c.Holders(2)
		if err := c.SetFactor(t, 2); err != nil {
			t.Fatal(err)
		}
		c.AwaitReplicas(t, 2)
		if err := c.SetFactor(t, 1); err != nil {
			t.Fatal(err)
		}
		if _, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.DrainNodeResponse, error) {
			return admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: string(first[0].Node().Self().ID)})
		}); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the first node is empty", func() bool { return len(first[0].Node().Store().Groups()) == 0 })
		verify()
	})
}

func TestAMoveWithLittleHistoryDoesNotWait(t *testing.T) {
	var took [2]time.Duration
	for i, keep := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1, Configure: func(_ int, c *config.Config) { c.HistoryKeep = keep }})
			openApplication(t, c).put("k", "v")
			with, without := c.Holders(2)
			c.LeadBy(t, 2, with[0])
			began := time.Now()
			if _, err := c.Move(t, 2, with[1], without[0]); err != nil {
				t.Fatal(err)
			}
			took[i] = time.Since(began)
		})
	}
	if took[1] > took[0]+500*time.Millisecond {
		t.Errorf("a move took %s without history, and %s with it", took[0], took[1])
	}
}

// The lost nodes return with the discarded writes in their files, and then hold the shard again.
func TestHF3_ALossyRecoveryNeverServesDiscardedHistory(t *testing.T) {
	for name, repair := range map[string]func(*lostWrites, *testing.T){
		"recover": (*lostWrites).recover,
		"recreate": func(l *lostWrites, t *testing.T) {
			l.loseQuorum(t)
			l.Cluster.MustRecreate(t, 2)
			nodetest.StartNodes(t, l.survivor)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := withLostWrites(t)
				_, lost := l.app.scan()
				l.app.put("ghost", "2")
				time.Sleep(time.Second)
				g, _ := l.others[0].Node().Store().Group(2)
				discarded := history.Span{Slots: g.Record().Arc, UpTo: g.Status().Version}
				for _, s := range l.others {
					s.Node().Store().Engine().History().Sync()
				}
				repair(l, t)
				verify := l.app.writeBacklog()
				nodetest.StartNodes(t, l.others...)
				l.Cluster.AwaitReplicas(t, 3)
				rec, _ := l.survivor.Node().Map().Lookup(0)
				with, _ := l.Cluster.Holders(rec.Shard)
				if _, there := rec.On(l.others[0].Node().Self().ID); !there {
					if _, err := l.Cluster.Move(t, rec.Shard, with[0], l.others[0]); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(10 * time.Second)
				for _, s := range l.Servers {
					if part, found := s.Node().Store().Engine().History().Newest(discarded); found {
						t.Errorf("%s has the discarded %s", s.Name, part)
					}
				}
				l.app.wantCompacted("after the lost nodes returned", lost)
				verify()
			})
		})
	}
}
