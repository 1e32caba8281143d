package operator

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// withEtcdPort opens the port of the first node at an address.
func withEtcdPort(address string) func(int, *config.Config) {
	return func(i int, c *config.Config) {
		nodetest.WithAdmin(i, c)
		if i == 0 {
			c.EtcdListen = address
		}
	}
}

func etcdClient(t *testing.T, c *nodetest.Cluster, address string) *clientv3.Client {
	e := sure(clientv3.New(clientv3.Config{
		Endpoints: []string{address}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(c.Dial)},
	}))
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// sure returns a result, and panics on an error.
func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

const targetAddress = "n1.test:2379"

func slotOfNamespace(name string) shardmap.Slot { return shardmap.SlotOf(database.NamespaceKey(name)) }

// nameWith returns a name whose slot fits.
func nameWith(fits func(shardmap.Slot) bool) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("ns", i); fits(slotOfNamespace(name)) {
			return name
		}
	}
}

func TestCreateNamesANamespaceWithTheSameSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 1}))
		if out := o.expect(exit.OK, "namespace create first"); strings.Contains(out, "same slot") {
			t.Error(out)
		}
		twin := nameWith(func(s shardmap.Slot) bool { return s == slotOfNamespace("first") })
		o.expect(exit.OK, "namespace create "+twin, "namespace first has the same slot")
	})
}

func TestNamespacesAreListedBesideALostShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{}))
		low := nameWith(func(s shardmap.Slot) bool { return s < shardmap.Slots/2 })
		high := nameWith(func(s shardmap.Slot) bool { return s >= shardmap.Slots/2 })
		o.expect(exit.OK, "namespace create "+low, "on shard 2")
		o.expect(exit.OK, "namespace create "+high, "on shard 3")
		o.LoseReplicas(2)
		o.expect(exit.Unavailable, "namespace list -o json", `"name": "`+high+`"`, `"incomplete": true`, "may be missing")
	})
}

func TestARestoringNamespaceIsListedAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1}))
		allDatabases := client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All)))
		kv := sure(client.Open(t.Context(), o.Servers[0].Address(), client.WithDialer(o.Dial), allDatabases))
		defer kv.Close()
		firstPage := collection.Patch{Type: collection.Namespace, Replace: true, Incomplete: true}
		sure(collectionclient.Run(t.Context(), kv, string(database.NamespaceKey("half")), firstPage.Command()))
		o.expect(exit.OK, "namespace list", "half  restoring")
		o.expect(exit.Unavailable, "namespace create half", "is being restored")
		o.expect(exit.OK, "namespace remove half --yes")
	})
}

func TestViewersListNamespacesAndChangesAreAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		role := &adminv1.AccessRole{Name: "operator", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_OPERATE}}
		c := nodetest.StartSecure(t, nodetest.Options{Nodes: 1, Shards: 1}, role)
		root, other := adminv1.NewNamespacesClient(c.ConnAs(nodetest.Root, 0)), adminv1.NewNamespacesClient(c.ConnAs("operator", 0))
		sure(root.CreateNamespace(t.Context(), &adminv1.CreateNamespaceRequest{Name: "audited"}))
		if !slices.ContainsFunc(c.Audit.Take(), func(l nodetest.AuditLine) bool { return l.OK && strings.Contains(string(l.Request), "audited") }) {
			t.Error("the audit log lacks the creation")
		}
		_, err := other.RemoveNamespace(t.Context(), &adminv1.RemoveNamespaceRequest{Name: "audited"})
		if kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) != kverr.Denied {
			t.Errorf("a removal without the permission to grant: %v", err)
		}
		if list := sure(other.ListNamespaces(t.Context(), &adminv1.ListNamespacesRequest{})); len(list.Namespaces) != 1 {
			t.Errorf("got %v", list)
		}
	})
}

func TestAFullNamespaceShowsInTheStatusAndTheMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Configure: withEtcdPort(targetAddress)}))
		e := etcdClient(t, o.Cluster, targetAddress)
		want := func(keys float64, warning string) {
			t.Helper()
			time.Sleep(10 * time.Second)
			if out := o.expect(exit.OK, "cluster status", warning); warning == "" && strings.Contains(out, "namespace") {
				t.Error(out)
			}
			var sum float64
			for i := range o.Servers {
				series, _ := o.Scrape(t, i)
				sum += series[`ringfort_namespace_keys{etcd_namespace="default"}`]
			}
			if sum != keys {
				t.Errorf("the metrics have %v keys, want %v", sum, keys)
			}
		}
		want(0, "")
		o.expect(exit.OK, "namespace limit default --quota 10000")
		sure(e.Put(t.Context(), "a", strings.Repeat("v", 9000)))
		want(1, "the etcd namespace default is at least 90 % full")
		sure(e.Put(t.Context(), "b", strings.Repeat("v", 1000)))
		want(2, "the etcd namespace default is full")
		o.expect(exit.OK, "cluster status -o json", `"quota_exceeded"`, `"healthy": true`)

		for i := range o.Servers { // each new leader has to find it
			nodetest.Restart(t, o.Servers[i])
			o.AwaitServed(t)
		}
		want(2, "the etcd namespace default is full")
		sure(e.Get(t.Context(), "a")) // which is retried until the client has reconnected
		sure(e.Compact(t.Context(), sure(e.Delete(t.Context(), "a")).Header.Revision))
		want(1, "")
		o.expect(exit.OK, "namespace remove default --yes")
		want(0, "")
	})
}
