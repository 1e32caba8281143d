package etcdport

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tests what a new namespace begins with.

func removeDefault(t *testing.T, c *nodetest.Cluster) {
	must(adminv1.NewNamespacesClient(grpcPortOf(t, c)).RemoveNamespace(t.Context(), &adminv1.RemoveNamespaceRequest{Name: "default"}))
}

func TestNS7_ANameThatIsUsedAgainRepeatsNoRevision(t *testing.T) {
	for how, remove := range map[string]func(*testing.T, *nodetest.Cluster){
		"a removal": removeDefault,
		"a plain delete": func(t *testing.T, c *nodetest.Cluster) {
			must(storedKeysClient(t, c).Delete(t.Context(), storedDefault))
		},
		"a range delete": func(t *testing.T, c *nodetest.Cluster) {
			must(storedKeysClient(t, c).DeleteRange(t.Context(), client.All(), nil))
		},
		"a transaction across shards": func(t *testing.T, c *nodetest.Cluster) {
			ops := []client.Op{client.OpDelete(storedDefault), client.OpDelete("a"), client.OpDelete("b"), client.OpDelete("c")}
			must(storedKeysClient(t, c).Txn().Then(ops...).Commit(t.Context(), client.CrossSlot()))
		},
		"a removal after a restore": func(t *testing.T, c *nodetest.Cluster) {
			kv := storedKeysClient(t, c)
			saved := storedPage(t, kv)
			for range 10 {
				newCaller(t, c, 0).put(t, "k", "lost")
			}
			must(collectionclient.Run(t.Context(), kv, storedDefault, saved.Command()))
			removeDefault(t, c)
		},
		"a removal before a split and a restart": func(t *testing.T, c *nodetest.Cluster) {
			removeDefault(t, c)
			slot := shardmap.SlotOf([]byte(storedDefault))
			record, _ := c.Servers[0].Node().Map().Lookup(slot)
			must(c.Split(t, &adminv1.SplitShardRequest{Shard: uint64(record.Shard), At: uint32(slot)}))
			nodetest.Restart(t, c.Servers[0])
		},
	} {
		t.Run(how, func(t *testing.T) {
			withCluster(t, nodetest.Options{Nodes: 1, Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
				seen := newCaller(t, c, 0).put(t, "k", "old")
				remove(t, c)
				if how == "a removal after a restore" {
					seen += 10
				}
				user := newCaller(t, c, 0)
				user.expectNoStore(t, t.Context(), "has been removed")
				createNamespaces(t, c, "default", "unused")
				if got := user.put(t, "k", "new"); got <= seen {
					t.Errorf("revision %d follows %d", got, seen)
				}
				s := user.openWatchStream(t)
				s.watchAll(seen + 1)
				if res := must(s.Recv()); !res.Canceled || res.CompactRevision <= seen+1 {
					t.Errorf("a watcher that resumes gets %v", res)
				}
				if got := c.Servers[0].Namespace(t, "unused").Put("k", "v"); got != 2 {
					t.Errorf("the first put under a new name has revision %d", got)
				}
			})
		})
	}
}

func TestNothingThatOlderNodesLackIsStoredBeforeTheUpgradeIsFinished(t *testing.T) {
	older := func(int) int { return feature.RemovedNamespaces.Level - 1 }
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1, NewestLevel: older}, func(t *testing.T, c *nodetest.Cluster) {
		user := newCaller(t, c, 0)
		user.put(t, "k", "old")
		removeDefault(t, c)
		if got := user.put(t, "k", "new"); got != 2 {
			t.Errorf("revision %d differs from that of an older replica", got)
		}
		createNamespaces(t, c, "postgres")
		must(user.Range(addUser(t, c, "late", ""), keyK))
		expectStatus(t, "the setting", errorOfCall(c.SetSetting(t.Context(), config.NamespaceQuota, "1GiB")), kverr.Conflict)
	})
}

func TestANewNamespaceHasTheClustersQuota(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		user := newCaller(t, c, 0)
		must(c.SetSetting(t.Context(), config.NamespaceQuota, "2GiB"))
		user.put(t, "k", "v")
		must(c.SetSetting(t.Context(), config.NamespaceQuota, "5MiB"))
		createNamespaces(t, c, "plain", "unlimited-import")
		for _, req := range []*adminv1.CreateNamespaceRequest{
			{Name: "import", ForImport: true},
			{Name: "retention", Limits: &adminv1.NamespaceLimits{RetainRevisions: new(int64(7))}},
			{Name: "unlimited", Limits: &adminv1.NamespaceLimits{MaxBytes: new(int64(0))}},
			{Name: "unlimited-import", ForImport: true, Limits: &adminv1.NamespaceLimits{MaxBytes: new(int64(0))}},
		} {
			must(adminv1.NewNamespacesClient(grpcPortOf(t, c)).CreateNamespace(t.Context(), req))
		}
		for name, want := range map[string]int64{"plain": 5 << 20, "import": 5 << 20, "retention": 5 << 20, "unlimited": 0, "unlimited-import": 0} {
			if got := c.Servers[0].Namespace(t, name).Must(&mvcc.Status{}).State.Limits.MaxBytes; got != want {
				t.Errorf("namespace %s has the quota %d, want %d", name, got, want)
			}
		}
		if got := must(pb.NewMaintenanceClient(user.conn).Status(t.Context(), &pb.StatusRequest{})).DbSizeQuota; got != 2<<30 {
			t.Errorf("the namespace that a put has created has the quota %d", got)
		}
	})
}
