package clients

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// application uses a cluster through the client library.
type application struct {
	t *testing.T
	*client.Client
}

func openApplication(t *testing.T, c *nodetest.Cluster, opts ...client.Option) application {
	t.Helper()
	var endpoints []string
	for _, s := range c.Servers {
		endpoints = append(endpoints, s.Address())
	}
	kv, err := client.Open(t.Context(), strings.Join(endpoints, ","), append(opts, client.WithDialer(c.Dial))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kv.Close() })
	return application{t, kv}
}

func (a application) put(key, value string) {
	a.t.Helper()
	if _, err := a.Put(a.t.Context(), key, []byte(value)); err != nil {
		a.t.Fatal(err)
	}
}

// scan returns all keys, and the position from which a watch continues.
func (a application) scan() (map[string]string, client.Token) {
	a.t.Helper()
	var report client.ScanReport
	all := make(map[string]string)
	for item, err := range a.Scan(a.t.Context(), client.All(), client.WithReport(&report)) {
		if err != nil {
			a.t.Fatal(err)
		}
		all[item.Key] = string(item.Value)
	}
	return all, report.Token()
}

// wantCompacted fails unless a watch from the token reports a gap before it delivers anything.
func (a application) wantCompacted(when string, token client.Token) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	for ch, err := range a.Watch(ctx, client.All(), client.From(token)) {
		if !errors.Is(err, client.ErrCompacted) {
			a.t.Errorf("%s: a watch from the discarded history got %v and the error %v", when, ch.Events, err)
		}
		return
	}
}

// mirror keeps a copy of all keys, starting from a scan. The result ends it and compares the copy with
// the cluster.
func (a application) mirror(local map[string]string, token client.Token) (verify func()) {
	ctx, cancel := context.WithCancel(a.t.Context())
	ended := make(chan error, 1)
	go func() {
		for ch, err := range a.Watch(ctx, client.All(), client.From(token), client.WithResync()) {
			if err != nil {
				ended <- err
				return
			}
			if ch.Kind == client.Reset && ch.First {
				maps.DeleteFunc(local, func(key, _ string) bool { return ch.Covers(key) })
			}
			for _, item := range ch.Items {
				local[item.Key] = string(item.Value)
			}
			for _, e := range ch.Events {
				local[e.Key] = string(e.Value)
			}
		}
	}()
	return func() {
		a.t.Helper()
		time.Sleep(10 * time.Second)
		cancel()
		err := <-ended
		if want, _ := a.scan(); !errors.Is(err, context.Canceled) || !maps.Equal(local, want) {
			a.t.Errorf("the watch ended with %v and the copy %v; the cluster has %v", err, local, want)
		}
	}
}

// lostWrites is a cluster whose only data shard is about to lose the writes since price was 10.
type lostWrites struct {
	*nodetest.Cluster
	app      application
	survivor *nodetest.Server
	others   []*nodetest.Server // the shard's other replicas
}

func withLostWrites(t *testing.T) *lostWrites {
	c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1})
	with, _ := c.Holders(2)
	l := &lostWrites{Cluster: c, app: openApplication(t, c), survivor: with[0], others: with[1:]}
	l.app.put("price", "10")
	time.Sleep(time.Second)
	l.survivor.Crash(0, nil)
	l.app.put("price", "99")
	l.app.put("ghost", "1")
	return l
}

func (l *lostWrites) loseQuorum(t *testing.T) {
	for _, s := range l.others {
		s.Crash(0, nil)
	}
	time.Sleep(20 * time.Second)
}

func (l *lostWrites) recover(t *testing.T) {
	l.loseQuorum(t)
	nodetest.StartNodes(t, l.survivor)
	time.Sleep(10 * time.Second)
	l.Cluster.RecoverFound(t, 2)
}

// Nothing is written until the end, so no later change can cover the gap by chance.
func TestV1_ALostPositionStaysCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := withLostWrites(t)
		c := l.Cluster
		_, lost := l.app.scan()
		l.recover(t)
		l.app.wantCompacted("after the recovery", lost)
		_, recovered := l.app.scan()

		l.survivor.Crash(0, nil)
		nodetest.StartNodes(t, l.survivor)
		l.app.wantCompacted("after a power cut", lost)

		// All other replicas start from snapshots.
		nodetest.StartNodes(t, l.others...)
		nodetest.Await(t, "the shard has three replicas", func() bool {
			rec, _ := l.survivor.Node().Map().Shard(2)
			return len(rec.Replicas) == 3
		})
		time.Sleep(10 * time.Second)
		_, without := c.Holders(2)
		if _, err := c.Move(t, 2, l.survivor, without[0]); err != nil {
			t.Fatal(err)
		}
		l.app.wantCompacted("after a move", lost)

		halves, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
		if err != nil {
			t.Fatal(err)
		}
		l.app.wantCompacted("after a split", lost)
		if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: halves.GetChild().GetShard()}); err != nil {
			t.Fatal(err)
		}
		l.app.wantCompacted("after a merge", lost)

		l.app.put("order", "open")
		l.app.wantCompacted("after a write", lost)
		for ch, err := range l.app.Watch(t.Context(), client.All(), client.From(recovered)) {
			if err != nil || len(ch.Events) != 1 || ch.Events[0].Key != "order" {
				t.Errorf("a watch from after the recovery got %v and the error %v", ch.Events, err)
			}
			break
		}
	})
}

func TestV1_ARunningWatchIsResetByARepair(t *testing.T) {
	for name, repair := range map[string]func(*lostWrites, *testing.T){
		"recover": (*lostWrites).recover,
		"recreate": func(l *lostWrites, t *testing.T) {
			l.loseQuorum(t)
			l.Cluster.MustRecreate(t, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := withLostWrites(t)
				local, lost := l.app.scan()
				verify := l.app.mirror(local, lost)
				repair(l, t)
				l.app.put("order", "open")
				verify()
				l.app.wantCompacted("after a write", lost)
			})
		})
	}
}

// A cache never replaces a value with one from a lower version of its shard.
func TestV1_ACacheDropsALostValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := withLostWrites(t)
		cached, session := openApplication(t, l.Cluster, client.WithCache(1<<20), client.WithClock(clock.NewVirtual())), client.NewSession()
		wantPrice := func(want string, level client.ReadOption) {
			t.Helper()
			if item, err := cached.Get(t.Context(), "price", level); err != nil || string(item.Value) != want {
				t.Errorf("price is %q, not %q: %v", item.Value, want, err)
			}
		}
		wantPrice("99", client.WithSession(session))
		l.recover(t)
		wantPrice("10", client.BoundedStale(time.Second))
		wantPrice("10", client.BoundedStale(time.Second)) // from the cache
		wantPrice("10", client.InSession(session))
	})
}

// The history that a rolled-back disk has elected passes the lost versions like any other, so the
// watches continue until the operator chooses between the two.
func TestV1_RebuildingADivergedReplicaResetsWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: nodetest.WithPlacement})
		app := openApplication(t, c)
		app.put("k", "first")
		_, before := app.scan()
		diverged := c.ForkN1(t, false)
		_, forked := app.scan()
		verify := app.mirror(map[string]string{"k": "kept", "ghost": "from the other history"}, forked)
		if err := c.Rebuild(t, 2, c.Servers[0], diverged.Replica); err != nil {
			t.Fatal(err)
		}
		verify()
		app.wantCompacted("after the rebuild", before)

		// A replica that does not differ takes no history with it.
		_, sound := app.scan()
		c.LeadBy(t, 2, c.Servers[1])
		if err := c.Rebuild(t, 2, c.Servers[2], nodetest.ReplicaID(t, c.Servers[2], 2)); err != nil {
			t.Fatal(err)
		}
		if _, now := app.scan(); now.String() != sound.String() {
			t.Error("rebuilding a sound replica changed the shard's version")
		}
	})
}

// The system shard has no watches, and its loss takes nothing from the data shards.
func TestRebuildingTheSystemShardKeepsWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1})
		app := openApplication(t, c)
		app.put("price", "10")
		_, token := app.scan()
		with, _ := c.Holders(shardmap.SystemShard)
		for _, s := range with {
			s.Crash(0, nil)
		}
		time.Sleep(20 * time.Second)
		c.RebuildSystem(t, func(i int) adminv1.AdminClient {
			conn := c.Conn(i)
			t.Cleanup(func() { conn.Close() })
			return adminv1.NewAdminClient(conn)
		})
		app.put("price", "11")
		for ch, err := range app.Watch(t.Context(), client.All(), client.From(token)) {
			if err != nil || len(ch.Events) != 1 {
				t.Errorf("the watch got %v and the error %v", ch.Events, err)
			}
			break
		}
	})
}

func TestV1_AnUpgradeCanBeFinishedBeforeTheDataShardsAreRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		level := shardmap.OldestLevel
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, NewestLevel: func(int) int { return level }})
		level++
		for _, s := range c.Servers {
			nodetest.Restart(t, s)
		}
		app, survivor := openApplication(t, c), c.Servers[0]
		app.put("price", "10")
		survivor.Crash(0, nil)
		app.put("price", "99")
		_, lost := app.scan()
		gone := []string{string(c.Servers[1].Node().Self().ID), string(c.Servers[2].Node().Self().ID)}
		nodetest.LoseNodes(c.Servers[1:]...)
		nodetest.StartNodes(t, survivor)
		time.Sleep(20 * time.Second)

		c.RecoverSystemOn(t, survivor)
		if _, err := c.FinishUpgrade(t, gone...); err != nil {
			t.Fatal(err)
		}
		c.RecoverFound(t, 2)
		app.put("order", "open")
		app.wantCompacted("after a write", lost)
	})
}
