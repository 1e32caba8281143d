package clients

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

const smallBufferBytes = 16 << 10

// withSmallBuffers runs a test on two shards whose change buffers one large put displaces.
func withSmallBuffers(t *testing.T, nodes int, test func(*testing.T, *nodetest.Cluster, application)) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: nodes, Logger: nodetest.Logger(), Tune: func(_ int, o *raftstore.Options) {
			o.WatchBytesPerShard = smallBufferBytes
		}})
		test(t, c, openApplication(t, c))
	})
}

func (a application) putLarge(prefix string, count int) {
	a.t.Helper()
	for i := range count {
		a.put(fmt.Sprint(prefix, i), strings.Repeat("x", smallBufferBytes))
	}
}

// wantEachOnce fails unless a watch delivers so many keys, none of them twice.
func (a application) wantEachOnce(ctx context.Context, prefix string, token client.Token, count int, each func()) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	seen := make(map[string]bool)
	for ch, err := range a.Watch(ctx, client.Prefix(prefix), client.From(token)) {
		if err != nil || seen[ch.Events[0].Key] {
			a.t.Fatalf("after %d of %d keys: a repetition or %v", len(seen), count, err)
		}
		seen[ch.Events[0].Key] = true
		if len(seen) == count {
			return
		}
		each()
	}
}

func crashAndStart(t *testing.T, servers ...*nodetest.Server) {
	t.Helper()
	for _, s := range servers {
		s.Crash(0, nil)
	}
	nodetest.StartNodes(t, servers...)
}

func TestP6_ATokenOutlivesTheChangeBuffer(t *testing.T) {
	for name, meanwhile := range map[string]func(*testing.T, *nodetest.Cluster, application){
		"unrelated writes": func(_ *testing.T, _ *nodetest.Cluster, app application) { app.putLarge("other/", 20) },
		"one crash after the other": func(t *testing.T, c *nodetest.Cluster, _ application) {
			time.Sleep(2 * time.Minute)
			for _, s := range c.Servers {
				crashAndStart(t, s)
				time.Sleep(5 * time.Second)
			}
		},
		"a restart and a crash of all nodes": func(t *testing.T, c *nodetest.Cluster, _ application) {
			stopGracefully(t, c.Servers...)
			nodetest.StartNodes(t, c.Servers...)
			crashAndStart(t, c.Servers...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSmallBuffers(t, 3, func(t *testing.T, c *nodetest.Cluster, app application) {
				_, token := app.scan()
				for i := range 60 {
					app.put(fmt.Sprint("quiet/", i), "v")
				}
				meanwhile(t, c, app)
				app.wantEachOnce(t.Context(), "quiet/", token, 60, func() {})
			})
		})
	}
}

func TestP6_ATokenOutlivesAMergeWithABusyShard(t *testing.T) {
	withSmallBuffers(t, 1, func(t *testing.T, c *nodetest.Cluster, app application) {
		app.putLarge("{busy}", 5)
		_, token := app.scan()
		if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: 3}); err != nil {
			t.Fatal(err)
		}
		app.put("bar", "1")
		app.put("foo", "2")
		app.wantChanges(token, "bar=1", "foo=2")

		stopGracefully(t, c.Servers...)
		nodetest.StartNodes(t, c.Servers...)
		app.wantChanges(token, "bar=1", "foo=2")
		if g, _ := c.Servers[0].Node().Store().Group(2); len(g.Seams()) != 1 {
			t.Errorf("after a restart, the seams are %v", g.Seams())
		}
	})
}

func TestAReplayAfterManyMergesReadsEachBlockAboutOnce(t *testing.T) {
	const merges, putsPerStep = 16, 20
	withSmallBuffers(t, 1, func(t *testing.T, c *nodetest.Cluster, app application) {
		_, token := app.scan()
		for i := range merges {
			split, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: uint32(500 + 400*i)})
			if err != nil {
				t.Fatal(err)
			}
			app.putLarge(fmt.Sprintf("k/apart/%d/", i), putsPerStep)
			_, err = c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: split.GetChild().GetShard()})
			if err != nil {
				t.Fatal(err)
			}
			app.putLarge(fmt.Sprintf("k/merged/%d/", i), putsPerStep)
		}
		app.wantEachOnce(t.Context(), "k/", token, 2*merges*putsPerStep, func() {})
		stats := c.Servers[0].Node().Store().Engine().History().Stats()
		t.Logf("the replay read %d bytes of a history of %d", stats.Read, stats.Written)
		if stats.Read > stats.Written*5/4 {
			t.Error("the replay read blocks several times")
		}
	})
}

func TestP6_AConnectedWatchOutlivesASilentNode(t *testing.T) {
	withSmallBuffers(t, 3, func(t *testing.T, c *nodetest.Cluster, app application) {
		_, token := app.scan()
		app.put("{bar}quiet/1", "v") // in shard 2
		app.wantEachOnce(t.Context(), "{bar}quiet/", token, 2, func() {
			leader := c.Leader(2)
			i := slices.Index(c.Servers, leader)
			for _, peer := range []int{nodetest.Outside, (i + 1) % 3, (i + 2) % 3} {
				c.Network.CutBoth(i, peer)
			}
			nodetest.Await(t, "another node leads", func() bool { return c.Leader(2) != nil && c.Leader(2) != leader })
			writer := openApplication(t, c)
			writer.put("{bar}quiet/2", "v")
			writer.putLarge("{bar}other/", 5)
		})
	})
}

func TestAWatchOfOneShardReadsTheFiles(t *testing.T) {
	withSmallBuffers(t, 1, func(t *testing.T, c *nodetest.Cluster, app application) {
		first, err := app.Put(t.Context(), "bar", nil)
		if err != nil {
			t.Fatal(err)
		}
		app.putLarge("{bar}", 40)
		conn := c.Conn(0)
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stream, err := kvv1.NewKVClient(conn).Watch(ctx, &kvv1.WatchRequest{
			Shard: 2, Slots: &kvv1.Arc{To: shardmap.Slots / 2}, AfterVersion: uint64(first.Version),
		})
		for sets := 0; sets < 40 && err == nil; {
			var frame *kvv1.WatchFrame
			frame, err = stream.Recv()
			sets += len(frame.GetSets())
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestASlowConsumerDoesNotReadTheFilesOverAndOver(t *testing.T) {
	withSmallBuffers(t, 1, func(t *testing.T, c *nodetest.Cluster, app application) {
		const puts = 500
		_, token := app.scan()
		app.putLarge("slow/", puts)
		buffer := clientmem.NewPool(18<<20, func() error { return kverr.Overloaded }).NewAccount() // holds 2 MiB
		app.wantEachOnce(clientmem.WithWatchAccount(t.Context(), buffer), "slow/", token, puts, func() { time.Sleep(10 * time.Millisecond) })
		stats := c.Servers[0].Node().Store().Engine().History().Stats()
		if stats.Read > 3*stats.Written {
			t.Errorf("%d bytes were read for a history of %d", stats.Read, stats.Written)
		}
	})
}
