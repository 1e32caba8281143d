package webconsole

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func createNamespaces(t *testing.T, conn *grpc.ClientConn, names ...string) {
	t.Helper()
	defer conn.Close()
	for _, name := range names {
		_, err := adminv1.NewNamespacesClient(conn).CreateNamespace(t.Context(), &adminv1.CreateNamespaceRequest{Name: name})
		must(t, err)
	}
}

// pagesWithoutTheKey are where a user looks in vain for the key a/k of an etcd client, or would create it.
var pagesWithoutTheKey = []string{"/ui/data", "/ui/data?prefix=a/", "/ui/data/key?key=a/k", "/ui/data/edit?key=a/k", "/ui/data/new"}

func TestDataPagesSayWhereEtcdKeysAre(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		for _, target := range pagesWithoutTheKey {
			if p := b.get(target); strings.Contains(p.text("#main"), "etcd") {
				p.failf("want no word about etcd without a namespace")
			}
		}
		createNamespaces(t, c.Conn(0), "patroni", "kube")
		time.Sleep(3 * time.Second) // the names are cached
		for _, target := range pagesWithoutTheKey {
			b.get(target).wantText("#etcd", "namespaces kube , patroni", "etcdctl")
		}
		p := b.open("/ui/data").wantText(".empty", "no keys yet in this database")
		b.open(p.link("patroni")).wantText("#namespaces", "patroni")

		createNamespaces(t, c.Conn(0), "w", "x", "y", "z")
		time.Sleep(3 * time.Second)
		b.open("/ui/data").wantText("#etcd", "x , y and others")
	})
}

func TestUI1_OnlyViewersLearnOfOtherNamespaces(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		createNamespaces(t, c.ConnAs(nodetest.Root, 0), "own", "secret")
		inNamespace := &adminv1.DatabaseRules{Database: uint32(database.Namespaces), Rules: []*adminv1.AccessRule{{Read: true}}}
		c.Access.Roles = append(c.Access.Roles, &adminv1.AccessRole{Name: "tenant", Databases: []*adminv1.DatabaseRules{inNamespace}})
		for _, user := range c.Access.Users {
			if user.Name == "editor" {
				user.Namespace = "own"
				user.Roles = append(user.Roles, "tenant")
			}
		}
		c.StoreAccess()
		c.withToken("viewer", 0).get("/ui/data").wantText("#etcd", "own , secret") // this fills the cache
		for _, target := range pagesWithoutTheKey {
			if p := c.withToken("editor", 0).get(target).wantText("#etcd", "namespace own"); strings.Contains(p.body, "secret") || len(p.all("#etcd a")) > 0 {
				p.failf("want only the user's own namespace, without a link")
			}
			if p := c.withToken("reader", 0).get(target); strings.Contains(p.body, "etcd") {
				p.failf("want nothing about namespaces")
			}
		}
	})
}

func TestNamespacesAreShownBesideLostShards(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 4}, func(t *testing.T, c cluster, b *browser) {
		nameOn := make(map[shardmap.ShardID]string)
		for i := 0; len(nameOn) < 4; i++ {
			name := fmt.Sprintf("ns%03d", i)
			nameOn[c.shardAt(shardmap.SlotOf(database.NamespaceKey(name))).Shard] = name
		}
		createNamespaces(t, c.Conn(0), nameOn[2], nameOn[3], nameOn[4], nameOn[5])
		c.LoseReplicas(2)
		c.LoseReplicas(4)
		start := time.Now()
		p := b.get("/ui/namespaces").want(http.StatusOK).wantText("#namespaces", nameOn[3], nameOn[5]).wantText(".notice", "may be missing")
		if time.Since(start) >= scriptTimeout {
			p.failf("it took %v", time.Since(start))
		}
		c.LoseReplicas(3)
		c.LoseReplicas(5)
		if p := b.open("/ui/namespaces").wantText(".notice", "may be missing"); len(p.all(".empty")) > 0 {
			p.failf("want no claim that there is no namespace")
		}
	})
}

func TestNamespacesAreShownBesideManyShardsWithoutQuorum(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 24}, func(t *testing.T, c cluster, b *browser) {
		var all, working []string
		for i := range 20 {
			name := fmt.Sprintf("ns%02d", i)
			all = append(all, name)
			if _, without := c.placeOf(c.shardAt(shardmap.SlotOf(database.NamespaceKey(name)))); without[0] >= 2 {
				working = append(working, name)
			}
		}
		createNamespaces(t, c.Conn(0), all...)
		must(t, c.Servers[2].Stop())
		must(t, c.Servers[3].Stop())
		time.Sleep(10 * time.Second)
		if p := b.open("/ui/namespaces").wantText(".notice", "may be missing"); p.text("#namespaces .key") != strings.Join(working, " ") {
			p.failf("want the namespaces %q", working)
		}
	})
}

func TestPagesShowTheEtcdPortAndItsRequests(t *testing.T) {
	o := nodetest.Options{Shards: 1, Latency: time.Millisecond, Configure: func(i int, c *config.Config) {
		c.SlowRequestThreshold = time.Millisecond
		if i == 0 {
			c.EtcdListen = "n1.test:2379"
		}
	}}
	withCluster(t, o, func(t *testing.T, c cluster, b *browser) {
		createNamespaces(t, c.Conn(0), "patroni")
		b.open("/ui/traffic").wantText("#slow", "etcd-write patroni")
		b.open("/ui/nodes").wantText("#addresses", "Redis etcd", "n1.test:2379")
	})
}
