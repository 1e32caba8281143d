package etcdport

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// leasedShard is the only data shard of a cluster.
const leasedShard shardmap.ShardID = 2

// leaseTimersStart is how long a new leader may take to follow its leases. Earlier ones get a grace period.
const leaseTimersStart = time.Second

// withLeaseLeader runs a test on three nodes, of which the first leads and is called.
func withLeaseLeader(t *testing.T, test func(*testing.T, *nodetest.Cluster, caller)) {
	withCluster(t, nodetest.Options{Nodes: 3, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.LeadBy(t, leasedShard, c.Servers[0])
		time.Sleep(leaseTimersStart)
		test(t, c, newCaller(t, c, 0))
	})
}

func withLeaseNode(t *testing.T, test func(*testing.T, *nodetest.Server, caller)) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(leaseTimersStart)
		test(t, c.Servers[0], newCaller(t, c, 0))
	})
}

func TestLT1_ALeaderThatIsCutOffAcknowledgesNoRenewal(t *testing.T) {
	withLeaseLeader(t, func(t *testing.T, c *nodetest.Cluster, leader caller) {
		leader.leaseWithKeys(t, 1, 60, 1)
		if got := must(newCaller(t, c, 1).leaseRenew(t, 1)); !slices.Equal(got, []int64{60}) {
			t.Errorf("a renewal through a follower brought %v", got)
		}
		c.Network.CutBoth(0, 1)
		c.Network.CutBoth(0, 2)
		if got, err := leader.leaseRenew(t, 1); err == nil {
			t.Errorf("a renewal without a quorum brought %v", got)
		}
		if got := must(newCaller(t, c, 1).leaseRenew(t, 1)); !slices.Equal(got, []int64{60}) {
			t.Errorf("a renewal through the majority brought %v", got)
		}
		c.Network.HealBoth(0, 1)
		c.Network.HealBoth(0, 2)
	})
}

func TestLT1_ALeaseIsNotRenewedWhileItsExpirationIsInFlight(t *testing.T) {
	withLeaseNode(t, func(t *testing.T, s *nodetest.Server, c caller) {
		c.leaseWithKeys(t, 1, 2, 1)
		time.Sleep(1900 * time.Millisecond)
		s.HangLog()
		time.Sleep(500 * time.Millisecond)
		time.AfterFunc(100*time.Millisecond, s.Unhang)
		if got := must(c.leaseRenew(t, 1)); !slices.Equal(got, []int64{0}) {
			t.Errorf("the renewal brought %v", got)
		}
		time.Sleep(200 * time.Millisecond)
	})
}

func TestLT2_AnOutageExpiresNoLease(t *testing.T) {
	withLeaseLeader(t, func(t *testing.T, c *nodetest.Cluster, leader caller) {
		leader.leaseWithKeys(t, 1, 3, 1)
		time.Sleep(2950 * time.Millisecond)
		c.Network.CutBoth(0, 1)
		c.Network.CutBoth(0, 2)
		c.Network.CutBoth(1, 2)
		time.Sleep(10 * time.Second)
		c.Network.HealBoth(0, 1) // so that whatever the old leader has appended is committed
		for _, err := leader.all(t, 0); err != nil; _, err = leader.all(t, 0) {
			time.Sleep(100 * time.Millisecond)
		}
		c.Network.HealBoth(0, 2)
		c.Network.HealBoth(1, 2)
		leader.leaseWantKeys(t, 1, "after the outage")
		time.Sleep(15 * time.Second)
		leader.leaseWantKeys(t, 0, "long after the outage")
	})
}

func TestLT3_NoLeaseExpiresWhileTheNodeRefusesClients(t *testing.T) {
	withLeaseNode(t, func(t *testing.T, s *nodetest.Server, c caller) {
		c.leaseWithKeys(t, 1, 3, 1)
		guard := s.Node().Parts().Guard
		guard.RequireLease(func() error { return errors.New("the primary has no lease") })
		time.Sleep(10 * time.Second)
		guard.RequireLease(func() error { return nil })
		time.Sleep(3 * time.Second)
		c.leaseWantKeys(t, 1, "a TTL after the refusals")
		time.Sleep(3 * time.Second)
		c.leaseWantKeys(t, 0, "after the grace period")
	})
}

func TestLT3_ImportedLeasesRunFromTheEndOfTheImport(t *testing.T) {
	withLeaseNode(t, func(t *testing.T, s *nodetest.Server, _ caller) {
		n := s.Namespace(t, "imported")
		n.Must(&mvcc.Create{ForImport: true})
		n.Must(&mvcc.DuringImport{Request: &mvcc.Grant{ID: 1, TTL: 5}})
		time.Sleep(10 * time.Second)
		n.Must(&mvcc.FinishImport{})
		for _, want := range []int64{1, 0} {
			time.Sleep(4 * time.Second)
			if got := n.Must(&mvcc.Status{}).State.Leases; got != want {
				t.Fatalf("there are %d leases, want %d", got, want)
			}
		}
	})
}

func TestUntouchedLeasesExpireAfterASplitOrAMerge(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		caller := newCaller(t, c, 0)
		caller.leaseWithKeys(t, 1, 20, 1)
		caller.leaseWithKeys(t, 2, 40, 1)
		at := shardmap.SlotOf(database.NamespaceKey(database.DefaultNamespace))
		must(c.Split(t, &adminv1.SplitShardRequest{Shard: uint64(leasedShard), At: uint32(at)}))
		time.Sleep(22 * time.Second)
		caller.leaseWantKeys(t, 1, "after the split")
		must(c.Merge(t, &adminv1.MergeShardRequest{Shard: uint64(leasedShard), Right: uint64(leasedShard + 1)}))
		time.Sleep(42 * time.Second)
		caller.leaseWantKeys(t, 0, "after the merge")
	})
}

func TestTheLeaderFinishesAnAbandonedDeletion(t *testing.T) {
	withLeaseNode(t, func(t *testing.T, s *nodetest.Server, c caller) {
		n := s.Namespace(t, database.DefaultNamespace)
		n.Fill("k", 2500, "")
		n.Must(&mvcc.Delete{Span: mvcc.Everything})
		c.leaseWantKeys(t, 2500, "after the first step")
		time.Sleep(3 * time.Second)
		c.leaseWantKeys(t, 0, "later")
	})
}

func TestLT4_ManyLeasesExpireTogetherAfterARestart(t *testing.T) {
	const granters = 100
	leases := granters * testtier.Pick(t, 6, 6, 1000)
	withLeaseNode(t, func(t *testing.T, s *nodetest.Server, c caller) {
		var granting sync.WaitGroup
		for first := range granters {
			granting.Go(func() {
				for id := first; id < leases; id += granters {
					c.leaseWithKeys(t, int64(id+1), 60, 1)
				}
			})
		}
		granting.Wait()
		if got := len(must(c.leases().LeaseLeases(t.Context(), &pb.LeaseLeasesRequest{})).Leases); got != leases {
			t.Fatalf("%d leases are listed, want %d", got, leases)
		}
		if err := errors.Join(s.Stop(), s.Start()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(70 * time.Second)
		if state := s.Namespace(t, database.DefaultNamespace).Must(&mvcc.Status{}).State; state.Leases+state.Keys > 0 {
			t.Errorf("%d leases and %d keys remain", state.Leases, state.Keys)
		}
	})
}

func TestLeasesNeedPermissionsOnTheirKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules := []*adminv1.AccessRule{{Prefix: []byte("lease1/"), Read: true, Write: true}}
		o := nodetest.Options{Nodes: 1, Shards: 1, Configure: func(_ int, c *config.Config) { c.EtcdListen = addressOf(c.Name) }}
		c := nodetest.StartSecure(t, o, &adminv1.AccessRole{Name: "native", Rules: rules},
			&adminv1.AccessRole{Name: "limited", Databases: []*adminv1.DatabaseRules{{Database: uint32(database.Namespaces), Rules: rules}}})
		as := func(user string) caller {
			return newCaller(t, c, 0, grpc.WithTransportCredentials(credentials.NewTLS(c.TLS(user, 0))))
		}
		denied := func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
				t.Errorf("got %v, want a denial", err)
			}
		}
		ctx, limited := t.Context(), as("limited")
		limited.leaseWithKeys(t, 1, 60, 1)
		as(nodetest.Root).leaseWithKeys(t, 2, 60, 1)
		must(limited.leaseRenew(t, 1))
		must(limited.leases().LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 2}))
		denied(limited.leaseRenew(t, 1, 2))
		denied(limited.leases().LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 2, Keys: true}))
		denied(limited.leases().LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 2}))
		denied(limited.leases().LeaseLeases(ctx, &pb.LeaseLeasesRequest{}))
		denied(as("native").leases().LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60}))
	})
}
