package etcdport

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/sites"
)

// This file tests where namespaces meet the other features of stored data.

func storedKeysClient(t *testing.T, c *nodetest.Cluster) *client.Client {
	kv := must(client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), sites.AllDatabases()))
	t.Cleanup(func() { _ = kv.Close() })
	return kv
}

var storedDefault = string(database.NamespaceKey(database.DefaultNamespace))

func TestANamespaceAndItsKeyBelongToEachOther(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		kv, n := storedKeysClient(t, c), c.Servers[0].Namespace(t, "default")
		n.Put("k", "v")
		want := n.Contents()
		create, inSlot := collection.NamespaceCommand(&mvcc.Create{}), "{default/}"
		for name, ops := range map[string][]client.Op{
			"a put":                    {client.OpPut(storedDefault, nil)},
			"a TTL":                    {client.OpExpire(storedDefault, time.Second)},
			"a hash":                   {collectionclient.Op(storedDefault, (&collection.Patch{Type: collection.Hash, Replace: true}).Command())},
			"a command on another key": {collectionclient.Op("k", create)},
			"a patch on another key":   {collectionclient.Op("k", (&collection.Patch{Type: collection.Namespace}).Command())},
			"an invalid name":          {collectionclient.Op(string(database.NamespaceKey("A")), create)},
			"another slot":             {collectionclient.Op(storedDefault, create), client.OpPut("k", nil)},
			"a rename": {
				collectionclient.Op(storedDefault, &collection.Command{Spec: collection.RenameFrom}),
				collectionclient.Op(inSlot, &collection.Command{Spec: collection.RenameTo}),
			},
		} {
			if _, err := kv.Txn().Then(ops...).Commit(t.Context(), client.CrossSlot()); !errors.Is(err, client.ErrInvalid) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if _, err := kv.Put(t.Context(), storedDefault, nil); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("a plain put: %v", err)
		}
		n.Want(want)
	})
}

func TestOtherPortsNeitherCountNorFlushANamespace(t *testing.T) {
	withRedis := func(_ int, c *config.Config) { c.RedisListen = c.Name + ".test:6379" }
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1, Configure: withRedis}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Servers[0].Namespace(t, "default")
		n.Put("k", "v")
		want := n.Contents()
		redis := respclient.New(c.Dial, "n1.test:6379")
		defer redis.Close()
		if err := sites.Run(t.Context(), redis, "SET k v | INFO keyspace | SELECT 15 | SET k v | FLUSHALL | INFO keyspace"); err != nil {
			t.Fatal(err)
		}
		n.Want(want)
	})
}

func TestTheQuotaOfADatabaseLeavesANamespaceAlone(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		kv, n := storedKeysClient(t, c), c.Servers[0].Namespace(t, "default")
		n.Put("k", strings.Repeat("v", 1<<20))
		if err := c.SetQuota(t.Context(), 0, "", 512<<10); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		must(kv.Put(t.Context(), "fits", make([]byte, 1<<20)))
		nodetest.Await(t, "the quota", func() bool {
			_, err := kv.Put(t.Context(), "more", []byte("v"))
			return errors.Is(err, client.ErrNoSpace)
		})
		n.Put("more", "v")
	})
}

// storedPage returns the default namespace as a backup would have it.
func storedPage(t *testing.T, kv *client.Client) collection.Patch {
	reply, _, err := collectionclient.Read(t.Context(), kv, storedDefault, collection.PageCommand(nil))
	page, _, malformed := collection.PageOf(reply)
	if err != nil || malformed != nil {
		t.Fatal(err, malformed)
	}
	return page
}

func TestNS4_TheStatusAfterARestoreHasTheNewRevision(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		user, kv := newCaller(t, c, 0), storedKeysClient(t, c)
		user.put(t, "k", "kept")
		saved := storedPage(t, kv)
		seen := user.put(t, "k", "lost")
		must(collectionclient.Run(t.Context(), kv, storedDefault, saved.Command()))
		if got := must(pb.NewMaintenanceClient(user.conn).Status(t.Context(), new(pb.StatusRequest))).Header.Revision; got <= seen {
			t.Errorf("revision %d follows %d", got, seen)
		}
	})
}

func TestARestoredLeaseExpires(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n, kv := c.Servers[0].Namespace(t, "default"), storedKeysClient(t, c)
		n.Must(&mvcc.Grant{ID: 7, TTL: 10})
		n.Must(&mvcc.Put{Key: []byte("k"), Lease: 7})
		saved := storedPage(t, kv)
		time.Sleep(8 * time.Second)
		n.Must(&mvcc.Revoke{ID: 7})
		must(collectionclient.Run(t.Context(), kv, storedDefault, saved.Command()))
		for _, want := range []int64{1, 0} {
			time.Sleep(8 * time.Second)
			if got := n.Must(&mvcc.Status{}).State.Keys; got != want {
				t.Errorf("the namespace has %d keys, want %d", got, want)
			}
		}
	})
}

func TestNS4_ARestoreCancelsTheWatchersOfANamespace(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		user, kv := newCaller(t, c, 0), storedKeysClient(t, c)
		user.put(t, "k", "kept")
		saved := storedPage(t, kv)
		s := user.openWatchStream(t)
		s.watchAll(0)
		seen := user.put(t, "k", "lost")
		s.expect("k=lost@3")
		saved.Incomplete = true
		must(collectionclient.Run(t.Context(), kv, storedDefault, saved.Command()))
		time.Sleep(2 * time.Second)
		must(collectionclient.Run(t.Context(), kv, storedDefault, (&collection.Patch{Type: collection.Namespace}).Command()))
		if res := must(s.Recv()); !res.Canceled || res.CompactRevision <= seen {
			t.Errorf("the watcher gets %v", res)
		}
	})
}

func TestNS4_AQuorumRecoveryRaisesTheRevision(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n, survivor := c.Servers[0].Namespace(t, "default"), c.Servers[2]
		n.Put("k", "kept")
		want := n.Contents()
		time.Sleep(time.Second) // the quorum need not have included the survivor
		nodetest.StopNodes(t, survivor)
		seen := n.Put("k", "lost")
		nodetest.LoseNodes(c.Servers[:2]...)
		nodetest.StartNodes(t, survivor)
		time.Sleep(20 * time.Second)
		c.RecoverSystemOn(t, survivor)
		nodetest.Await(t, "the system shard", func() bool { return c.Leader(shardmap.SystemShard) != nil })
		c.RecoverFound(t, 2)
		survivor.Namespace(t, "default").WantRaised(want, seen)
	})
}

func TestNS4_AStaleDataDirectoryRaisesTheRevision(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Servers[0]
		s.Namespace(t, "default").Put("k", "kept")
		want, image := s.Namespace(t, "default").Contents(), s.Image()
		seen := s.Namespace(t, "default").Put("k", "lost")
		nodetest.StopNodes(t, s)
		time.Sleep(time.Second) // a shard's versions are a few microseconds ahead of its time
		s.SetImage(image)
		s.Configure(func(c *config.Config) { c.AllowStaleData = true })
		nodetest.StartNodes(t, s)
		c.AwaitServed(t) // the image may be older than the saved shard map
		s.Namespace(t, "default").WantRaised(want, seen)
	})
}

// recordsOf1100Keys are their live records, their events, and one page of the rank index.
const recordsOf1100Keys = 2*1100 + 1

// storedRecords counts the records of all collections in the slot of the default namespace.
func storedRecords(s *nodetest.Server) (records int) {
	slot := shardmap.SlotOf([]byte(storedDefault))
	from, to := state.Span(shardmap.Arc{From: slot, To: slot + 1})
	_ = statedb.Read(s.Node().Store().Engine().State()).Scan(from, to, func(key, _ []byte) error {
		if state.IsElement(key) {
			records++
		}
		return nil
	})
	return records
}

func TestANamespaceIsPurgedAndReclaimedThroughChangesOfItsShard(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Servers[0].Namespace(t, "default")
		n.Must(&mvcc.Grant{ID: 7, TTL: 86400})
		n.Fill("k", 1100, "old")
		n.Must(&mvcc.Compact{Revision: n.Fill("k", 1100, "new")})
		want := n.Contents()

		must(c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: uint32(shardmap.SlotOf([]byte(storedDefault)))}))
		n.Want(want)
		must(c.Merge(t, &adminv1.MergeShardRequest{Shard: 2}))
		with, without := c.Holders(2)
		must(c.Move(t, 2, with[0], without[0]))
		c.LeadBy(t, 2, without[0])
		n.Want(want)
		n.Must(&mvcc.Step{}) // even a write that changes nothing reminds the new leader of the purge
		n.AwaitPurge()
		n.Must(&mvcc.Revoke{ID: 7})
		if got := storedRecords(without[0]); got != recordsOf1100Keys {
			t.Errorf("the purge has left %d records", got)
		}

		must(storedKeysClient(t, c).Delete(t.Context(), storedDefault))
		time.Sleep(2 * time.Minute) // an audit finds what a plain delete leaves
		if got := storedRecords(without[0]); got != 0 {
			t.Errorf("a removed namespace has %d records", got)
		}
	})
}

func TestAPurgeContinuesAfterARestartAndLeavesTheReplicasEqual(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Servers[0].Namespace(t, "default")
		n.Fill("k", 1100, "old")
		n.Must(&mvcc.Compact{Revision: n.Fill("k", 1100, "new")})
		for _, s := range c.Servers {
			s.Crash(0, nodetest.Rand(1))
		}
		nodetest.StartNodes(t, c.Servers...)
		time.Sleep(2 * time.Minute)
		hashes := c.Hashes(t, 2, 1)
		for _, s := range c.Servers {
			if got := storedRecords(s); got != recordsOf1100Keys || hashes[s.Name].GetHash() != hashes["n1"].GetHash() {
				t.Errorf("%s has %d records and the hash %x", s.Name, got, hashes[s.Name].GetHash())
			}
		}
	})
}

func TestALowDiskRefusesOnlyAdditionsToANamespace(t *testing.T) {
	var disk *quotafs.FS
	limit := func(_ int, fs vfs.FS) vfs.FS {
		disk = must(quotafs.New(fs, "/data", 300<<20))
		return disk
	}
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1, WrapDisk: limit}, func(t *testing.T, c *nodetest.Cluster) {
		n, value := c.Servers[0].Namespace(t, "default"), make([]byte, 512)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value)
		n.Must(&mvcc.Grant{ID: 7, TTL: 86400})
		n.Must(&mvcc.Put{Key: []byte("leased"), Lease: 7})
		n.Fill("k", 1100, string(value))
		disk.FillUp(50 << 20)
		nodetest.Await(t, "a refused put", func() bool {
			_, err := n.Try(&mvcc.Put{Key: []byte("k")})
			return kverr.KindOf(err) == kverr.NoSpace
		})
		if got := len(n.Contents().KVs); got < 1101 {
			t.Errorf("%d keys are readable", got)
		}
		n.Must(&mvcc.Revoke{ID: 7})
		n.Must(&mvcc.Txn{Success: []mvcc.Request{&mvcc.Delete{Span: mvcc.Span{Key: []byte("k000000")}}}})
		must(n.Delete(n.Context(), &mvcc.Delete{Span: mvcc.Span{Key: []byte("k"), End: []byte("k001099")}}))
		n.Must(&mvcc.Compact{Revision: n.Must(&mvcc.Delete{Span: mvcc.Everything}).Revision})
		if got := n.AwaitPurge(); got > 2<<10 {
			t.Errorf("the namespace still has %d bytes", got)
		}
	})
}
