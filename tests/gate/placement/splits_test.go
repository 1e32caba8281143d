package placement

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Shards are split while clients write. Nothing acknowledged is lost, also after all power
// fails, and the map has every slot once.
func TestShardsAreSplitUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		endWrites := c.WriteMeanwhile(t)
		for i := range 7 {
			shard := shardmap.ShardID(2 + i/2) // each new one in its turn
			resp, err := c.Split(t, &adminv1.SplitShardRequest{Shard: uint64(shard)})
			if err != nil {
				t.Fatalf("split %d, of shard %d: %v", i, shard, err)
			}
			if got, want := resp.GetChild().GetShard(), uint64(3+i); got != want {
				t.Errorf("the new shard is %d, not %d", got, want)
			}
			// A write through a follower can wait about 200 ms after a split. In the rest of the
			// time, clients write to both shards.
			time.Sleep(350 * time.Millisecond)
		}
		written := endWrites()
		for _, s := range c.Servers {
			s.Crash(50, nodetest.Rand(uint64(s.Index)))
		}
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		c.AwaitServed(t)
		client := c.Client(t, 3)
		for w, n := range written {
			if n < 100 {
				t.Errorf("only %d writes by client %d", n, w)
			}
			for k := range n {
				client.WantValue(fmt.Sprintf("w%d/%d", w, k), "v")
			}
		}
		if m := c.Servers[0].Node().Map(); !m.Complete() || len(m.Records()) != 9 {
			t.Errorf("%d shards, complete: %t", len(m.Records()), m.Complete())
		}
	})
}

// A new shard's slots are served again at once, also where nobody writes, so that its nodes do
// not hear of the split by the next write.
func TestNewShardIsLedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 1})
		for child := shardmap.ShardID(3); child < 8; child++ {
			time.Sleep(10*time.Second + time.Duration(child)*37*time.Millisecond)
			ended := make(chan error, 1)
			go func() {
				_, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
				ended <- err
			}()
			var made time.Time
			for c.Leader(child) == nil {
				for _, s := range c.Servers {
					if _, here := s.Node().Store().Group(child); here && made.IsZero() {
						made = time.Now()
					}
				}
				time.Sleep(time.Millisecond)
			}
			if made.IsZero() { // It was created and led between two looks.
				made = time.Now().Add(-time.Millisecond)
			}
			if took := time.Since(made); took > 25*time.Millisecond {
				t.Errorf("shard %d had no leader for %v", child, took)
			}
			if err := <-ended; err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A split that cannot be is refused before anything is done, and one that was done is not done
// again.
func TestSplitsThatAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 2})
		for name, tc := range map[string]struct {
			req  *adminv1.SplitShardRequest
			want kverr.Kind
		}{
			"the system shard": {&adminv1.SplitShardRequest{Shard: 1}, kverr.Invalid},
			"no shard":         {&adminv1.SplitShardRequest{Shard: 77}, kverr.Invalid},
			"its end":          {&adminv1.SplitShardRequest{Shard: 2, At: shardmap.Slots / 2}, kverr.Invalid},
			"another's slot":   {&adminv1.SplitShardRequest{Shard: 2, At: shardmap.Slots/2 + 1}, kverr.Invalid},
			"its first slot":   {&adminv1.SplitShardRequest{Shard: 3, At: shardmap.Slots / 2}, kverr.Invalid},
			"off the ring":     {&adminv1.SplitShardRequest{Shard: 3, At: 1 << 20}, kverr.Invalid},
			"other slots":      {&adminv1.SplitShardRequest{Shard: 3, ArcEpoch: 9}, kverr.Conflict},
		} {
			if _, err := c.Split(t, tc.req); kverr.KindOf(err) != tc.want {
				t.Errorf("%s: %v", name, err)
			}
		}
		first, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, ArcEpoch: 1})
		if err != nil {
			t.Fatal(err)
		}
		again, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, ArcEpoch: 1})
		if err != nil || again.GetChild().GetShard() != first.GetChild().GetShard() {
			t.Errorf("repeated: %v, %v; the first was %v", again, err, first)
		}
		down := c.Servers[0]
		if down == c.Leader(shardmap.SystemShard) {
			down = c.Servers[1]
		}
		down.Crash(100, nodetest.Rand(1))
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 3}); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("with a node down: %v", err)
		}
	})
}

// A shard is split when it has become too large, again and again, and then no more.
func TestLargeShardsAreSplit(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1,
			Configure: func(_ int, c *config.Config) { c.SplitBytes = 8 << 20 }})
		client, random, written := c.Client(t, 0), nodetest.Rand(1), map[string]string{}
		for k := range 30 {
			value := make([]byte, 1<<20)
			for i := range value {
				value[i] = byte('a' + random.IntN(26))
			}
			written[fmt.Sprint("k", k)] = string(value)
			client.MustPut(fmt.Sprint("k", k), string(value))
		}
		shards := func() int { return len(c.Servers[0].Node().Map().Records()) - 1 }
		for end := time.Now().Add(10 * time.Minute); shards() < 3; time.Sleep(time.Second) {
			if time.Now().After(end) {
				t.Fatalf("%d shards have 30 MiB", shards())
			}
		}
		time.Sleep(10 * time.Minute)
		before, epoch := shards(), c.Servers[0].Node().Map().Epoch()
		time.Sleep(10 * time.Minute)
		if now := shards(); now != before || now > 8 || c.Servers[0].Node().Map().Epoch() != epoch {
			t.Errorf("%d shards have 30 MiB, and later %d: they change all the time", before, now)
		}
		for k, v := range written {
			client.WantValue(k, v)
		}
	})
}

// A load on a few keys, close together on the ring, ends in so many shards that each node can lead its
// part of it. They stay while it lasts, and are one again afterwards.
func TestBusyShardsAreSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 2, Shards: 1,
			Configure: func(_ int, c *config.Config) { c.SplitLoad, c.SplitBytes = 4, 1<<30 }})
		client := c.Client(t, 0)
		var keys []string
		for i := 0; len(keys) < 12; i++ {
			if key := fmt.Sprint("k", i); shardmap.SlotOf([]byte(key)) < 500 {
				keys = append(keys, key)
				client.MustPut(key, key)
			}
		}
		// A follower would serve a get itself, and no split would relieve it.
		second := c.Client(t, 1)
		atLeader := func(key string) nodetest.Client {
			if rec, _ := c.Servers[0].Node().Map().Lookup(shardmap.SlotOf([]byte(key))); c.Leader(rec.Shard) == c.Servers[1] {
				return second
			}
			return client
		}
		read := func(long time.Duration) {
			for end := time.Now().Add(long); time.Now().Before(end); time.Sleep(time.Second) {
				for _, key := range keys {
					atLeader(key).WantValue(key, key)
				}
			}
		}
		shards := func() int { return len(c.Servers[0].Node().Map().Records()) - 1 }
		if read(2 * time.Minute); shards() != 1 {
			t.Fatalf("%d shards after a load of two minutes", shards())
		}
		read(3 * time.Minute)
		split := c.Servers[0].Node().Map()
		if first, _ := split.Shard(2); shards() != 2 || first.Arc.To >= 500 {
			t.Fatalf("%d shards, the first has the slots %s; the load is on those below 500", shards(), first.Arc)
		}
		if read(6 * time.Minute); c.Servers[0].Node().Map().Epoch() != split.Epoch() {
			t.Fatalf("the map has changed under the same load: %d shards", shards())
		}
		time.Sleep(20 * time.Minute) // a split for load is kept for 15 minutes after the load has gone
		if shards() != 1 {
			t.Errorf("%d shards after the load", shards())
		}
		read(time.Second)
	})
}

// A shard is split while one of its nodes is away, and nobody tells the map. The cluster does
// both by itself: the map gets the new shard, and the node, which the old one reaches as a
// snapshot that is smaller already, its replica of it.
func TestASplitReachesANodeThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 1,
			Tune: func(_ int, o *raftstore.Options) {
				o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes, o.FlushInterval = 2<<10, 256<<10, 4<<10, 300*time.Millisecond
			}})
		leader := c.Leader(2)
		away := c.Servers[(leader.Index+1)%3]
		for _, s := range c.Servers {
			if s != away {
				c.Network.CutBoth(s.Index, away.Index)
			}
		}
		client, written := c.Client(t, leader.Index), 0
		write := func() {
			for range 200 {
				client.MustPut(fmt.Sprint("k", written), "v")
				written++
			}
		}
		write()
		for leader = nil; leader == nil || leader == away; leader = c.Leader(2) {
			time.Sleep(100 * time.Millisecond)
		}
		g, _ := leader.Node().Store().Group(2)
		child := g.Record().Clone()
		child.Shard, child.Arc.From, child.ArcEpoch = 70, 8000, child.ArcEpoch+1
		for i := range child.Replicas {
			child.Replicas[i].ID += 5000
		}
		if err := g.Split(t.Context(), g.Record(), child); err != nil {
			t.Fatal(err)
		}
		write()
		time.Sleep(5 * time.Second) // the logs are cut
		for _, s := range c.Servers {
			if s != away {
				c.Network.HealBoth(s.Index, away.Index)
			}
		}
		for end := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
			_, mapped := away.Node().Map().Shard(70)
			if g, here := away.Node().Store().Group(70); here && mapped && !g.Blank() {
				break
			}
			if time.Now().After(end) {
				t.Fatalf("the map has the new shard: %t; its replica is not there", mapped)
			}
		}
		if got := away.Node().Store().Snapshots().SnapshotsReceived; got < 2 {
			t.Errorf("it got %d snapshots, not one of each shard", got)
		}
		for k := range written {
			client.WantValue(fmt.Sprint("k", k), "v")
		}
	})
}

// A replica is removed, and its node has no time to delete the data. That is made up for with
// the next map: nothing else could be put where it lies.
func TestWhatARemovalLeftIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 2,
			Configure: func(_ int, c *config.Config) { c.Balance = false }})
		_, without := c.Holders(2)
		store := without[0].Node().Store()
		rec, _ := without[0].Node().Map().Shard(2)
		if err := store.CreateBlank(t.Context(), rec, 9000); err != nil {
			t.Fatal(err)
		}
		over, cancel := context.WithCancel(t.Context())
		cancel()
		for _, here := store.Group(2); here; _, here = store.Group(2) {
			if err := store.Retire(over, 2, 9000); err == nil {
				t.Fatal("it had the time")
			}
		}
		if store.Unowned() == nil {
			t.Fatal("nothing was left")
		}
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 3}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if err := store.Unowned(); err != nil {
			t.Error(err)
		}
	})
}
