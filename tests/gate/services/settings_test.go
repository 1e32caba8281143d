package services

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// takesEffect is the virtual time within which a change must be complete.
const takesEffect = 5 * time.Second

type settingsCluster struct {
	*nodetest.Cluster
	t  *testing.T
	kv *client.Client
}

func withSettingsCluster(t *testing.T, o nodetest.Options, test func(*testing.T, settingsCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, o)
		kv, err := client.Open(t.Context(), "kv://n1.test:7401", client.WithDialer(c.Dial))
		must(t, err)
		defer kv.Close()
		test(t, settingsCluster{c, t, kv})
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c settingsCluster) set(name, value string) *adminv1.SetSettingResponse {
	c.t.Helper()
	resp, err := c.SetSetting(c.t.Context(), name, value)
	must(c.t, err)
	return resp
}

func (c settingsCluster) put(key string, bytes int) error {
	_, err := c.kv.Put(c.t.Context(), key, make([]byte, bytes))
	return err
}

func (c settingsCluster) admin(s *nodetest.Server) adminv1.AdminClient {
	conn := c.Conn(s.Index)
	c.t.Cleanup(func() { _ = conn.Close() })
	return adminv1.NewAdminClient(conn)
}

// follower returns a node that does not lead the system shard.
func (c settingsCluster) follower() *nodetest.Server {
	return c.Servers[(c.Leader(shardmap.SystemShard).Index+1)%len(c.Servers)]
}

func (c settingsCluster) elections() (won uint64) {
	for _, s := range c.Servers {
		won += s.Node().Store().Counters().ElectionsWon
	}
	return won
}

func (c settingsCluster) isolate(s *nodetest.Server, length time.Duration) {
	for _, other := range c.Servers {
		if other != s {
			c.Network.CutBoth(s.Index, other.Index)
			defer c.Network.HealBoth(s.Index, other.Index)
		}
	}
	time.Sleep(length)
}

func TestCS1_AnInvalidValueChangesNothing(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c settingsCluster) {
		c.set("election-timeout", "2s")
		before := c.Servers[0].Node().Map()
		for _, bad := range [][2]string{{"election-timeout", "1ms"}, {"election-timeout", "soon"}, {"data-dir", "x"}, {"unknown", ""}, {"", "1"}} {
			if _, err := c.SetSetting(t.Context(), bad[0], bad[1]); !errors.Is(err, kverr.Invalid) {
				t.Errorf("%q: got %v", bad, err)
			}
		}
		if after := c.Servers[0].Node().Map(); after.Epoch() != before.Epoch() {
			t.Errorf("the settings changed to %v", after.Settings())
		}
	})
}

func TestCS2_ANodeThatWasDownGetsTheSettingAndKeepsIt(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Nodes: 4}, func(t *testing.T, c settingsCluster) {
		var away *nodetest.Server // it has no replica of the system shard to read from
		for _, s := range c.Servers {
			if _, has := s.Node().Store().Group(shardmap.SystemShard); !has {
				away = s
			}
		}
		must(t, away.Stop())
		if set := c.set("repair-after", "1h"); len(set.GetMissing()) != 1 || len(set.GetSetting().GetNodes()) != 3 {
			t.Errorf("with one of four nodes down: %v", set)
		}
		for _, when := range []string{"after its return", "restarted alone"} {
			must(t, away.Start())
			time.Sleep(takesEffect)
			// Unlike ListSettings, the status does not make the node look at its map.
			status, err := c.admin(away).NodeStatus(t.Context(), &adminv1.NodeStatusRequest{})
			if got := status.GetSharedSettings()["repair-after"]; got != "1h0m0s" {
				t.Errorf("%s, the node uses %q: %v", when, got, err)
			}
			for _, s := range c.Running() {
				must(t, s.Stop())
			}
		}
	})
}

func TestCS3_ChangingTheElectionTimeoutCausesNoElection(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Shards: 4, Latency: 5 * time.Millisecond}, func(t *testing.T, c settingsCluster) {
		var done atomic.Bool
		var load sync.WaitGroup
		defer load.Wait()
		defer done.Store(true)
		load.Go(func() { // on one shard, so that the others depend on heartbeats
			for ; !done.Load(); time.Sleep(200 * time.Millisecond) {
				if err := c.put("k", 1); err != nil {
					t.Error(err)
				}
			}
		})
		before := c.elections()
		for _, pause := range []time.Duration{15 * time.Second, time.Second} {
			for _, timeout := range []string{"5s", "200ms", "30s", "100ms", ""} {
				c.set("election-timeout", timeout)
				time.Sleep(pause)
				if n := c.elections() - before; n > 0 {
					t.Fatalf("%d elections within %v of the change to %q", n, pause, timeout)
				}
			}
		}
	})
}

func TestTheElectionTimeoutAppliesToLeadersAndFollowers(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{}, func(t *testing.T, c settingsCluster) {
		leader, before := c.Leader(shardmap.SystemShard), c.elections()
		c.set("election-timeout", "5500ms")
		time.Sleep(takesEffect)
		c.isolate(leader, 3*time.Second)
		time.Sleep(15 * time.Second)
		if n := c.elections() - before; n > 0 {
			t.Fatalf("%d elections after a partition that was shorter than the timeout", n)
		}
		c.set("election-timeout", "100ms")
		time.Sleep(takesEffect)
		c.isolate(leader, time.Second)
		if c.elections() == before {
			t.Error("the followers waited for more than ten timeouts")
		}
		time.Sleep(6 * time.Second) // a leader's next check was scheduled with the old timeout
		leader = c.Leader(shardmap.SystemShard)
		c.isolate(leader, 600*time.Millisecond)
		if g, _ := leader.Node().Store().Group(shardmap.SystemShard); g.Status().Ready {
			t.Error("the leader outlasted a partition of six timeouts")
		}
	})
}

func TestTheValueLimitReachesOpenConnections(t *testing.T) {
	const largest = 8 << 20
	redisPort := func(_ int, c *config.Config) { c.RedisListen = c.Name + ".test:6379" }
	withSettingsCluster(t, nodetest.Options{Nodes: 2, Shards: 1, Configure: redisPort}, func(t *testing.T, c settingsCluster) {
		conn, err := c.Dial(t.Context(), c.Servers[1-c.Leader(2).Index].Name+".test:6379") // it forwards
		must(t, err)
		defer conn.Close()
		replies := bufio.NewReader(conn)
		check := func(bytes int, want error) {
			t.Helper()
			synctest.Wait()
			if err := c.put("k", bytes); !errors.Is(err, want) {
				t.Errorf("a put of %d bytes: got %v, want %v", bytes, err, want)
			}
			_, err := fmt.Fprintf(conn, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n", bytes, make([]byte, bytes))
			must(t, err)
			if reply, err := replies.ReadString('\n'); err != nil || strings.HasPrefix(reply, "+OK") != (want == nil) {
				t.Errorf("a SET of %d bytes: got %q and %v, want %v", bytes, reply, err, want)
			}
		}
		check(1<<20+1, client.ErrTooLarge)
		c.set("max-value-bytes", "8MiB")
		check(largest, nil)
		c.set("max-value-bytes", "10")
		check(11, client.ErrTooLarge)
		if item, err := c.kv.Get(t.Context(), "k"); err != nil || len(item.Value) != largest {
			t.Errorf("reading a value above the lowered limit: %v", err)
		}
		c.set("max-value-bytes", "")
		check(11, nil)
	})
}

func TestTheSlowLogCanBeSwitchedOn(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Latency: 5 * time.Millisecond}, func(t *testing.T, c settingsCluster) {
		for _, threshold := range []string{"0s", "1ms", "1s"} {
			c.set("slow-request-threshold", threshold)
			must(t, c.put(threshold, 1))
		}
		log, err := c.admin(c.Servers[0]).SlowRequests(t.Context(), &adminv1.SlowRequestsRequest{})
		if got := log.GetRequests(); len(got) != 1 || string(got[0].GetKey()) != "1ms" {
			t.Errorf("the slow requests are %v: %v", got, err)
		}
	})
}

func TestTheControllerFollowsTheSettings(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Nodes: 4, Shards: 4}, func(t *testing.T, c settingsCluster) {
		dead := c.follower()
		must(t, dead.Stop())
		replicas := func() (n int) {
			for _, rec := range c.Running()[0].Node().Map().Records() {
				if _, has := rec.On(dead.Node().Self().ID); has {
					n++
				}
			}
			return n
		}
		before := replicas()
		if time.Sleep(30 * time.Second); replicas() != before || before == 0 {
			t.Fatalf("without repairs, the node went from %d replicas to %d", before, replicas())
		}
		c.set("repair-after", "5s")
		if time.Sleep(30 * time.Second); replicas() != 0 {
			t.Errorf("%d replicas were not repaired", replicas())
		}
	})
}

func TestBackgroundVerificationCanBeSwitchedOn(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{}, func(t *testing.T, c settingsCluster) {
		c.set("verify-interval", "2s")
		time.Sleep(takesEffect)
		system, _ := c.Leader(shardmap.SystemShard).Node().Store().Group(shardmap.SystemShard)
		verified, err := registry.Verifications(system.ScanLocal)
		if len(verified.Latest) != 3 {
			t.Errorf("the results are %v: %v", verified, err)
		}
	})
}

func TestTheSnapshotRateAppliesToARunningMove(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Nodes: 2, Shards: 1, ReplicationFactor: 1}, func(t *testing.T, c settingsCluster) {
		value := make([]byte, 1<<20)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it must not compress
		for i := range 3 {
			_, err := c.kv.Put(t.Context(), fmt.Sprint(i), value)
			must(t, err)
		}
		copied := func() bool {
			rec, _ := c.Servers[0].Node().Map().Shard(2)
			return len(rec.Replicas) == 2 && rec.Replicas[0].Role == shardmap.Voter && rec.Replicas[1].Role == shardmap.Voter
		}
		c.set("snapshot-rate", "64KiB")
		_, err := c.admin(c.Leader(shardmap.SystemShard)).SetReplicationFactor(t.Context(), &adminv1.SetReplicationFactorRequest{ReplicationFactor: 2})
		must(t, err)
		if time.Sleep(20 * time.Second); copied() {
			t.Fatal("3 MiB were copied in 20 s at 64 KiB per second")
		}
		c.set("snapshot-rate", "0")
		if time.Sleep(takesEffect); !copied() {
			t.Error("the copy did not speed up")
		}
	})
}

func TestANodeThatLacksAHigherLimitRefusesOnlyTheLargeWrite(t *testing.T) {
	withSettingsCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c settingsCluster) {
		conn := c.Conn(0)
		defer conn.Close()
		stream, err := kvv1.NewKVClient(conn).Stream(t.Context())
		must(t, err)
		large := &kvv1.Operation{Id: 1, Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte("k"), Value: make([]byte, 6<<20)}
		must(t, stream.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}, Operations: []*kvv1.Operation{large}}))
		var frame *kvv1.ServerFrame
		for len(frame.GetAnswers()) == 0 {
			frame, err = stream.Recv()
			must(t, err)
		}
		if answer := frame.Answers[0]; kverr.Kind(answer.GetError().GetKind()) != kverr.TooLarge {
			t.Errorf("the answer is %v", answer)
		}
	})
}
