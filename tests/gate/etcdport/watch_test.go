package etcdport

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// watchedShard is the only data shard of a cluster.
const watchedShard shardmap.ShardID = 2

// watchStream is one call of Watch.
type watchStream struct {
	pb.Watch_WatchClient
	t *testing.T
}

func (c caller) openWatchStream(t *testing.T) watchStream {
	return watchStream{must(pb.NewWatchClient(c.conn).Watch(t.Context())), t}
}

func (s watchStream) send(req *pb.WatchRequest) {
	if err := s.Send(req); err != nil {
		s.t.Fatal(err)
	}
}

// create returns the next response.
func (s watchStream) create(req *pb.WatchCreateRequest) *pb.WatchResponse {
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: req}})
	return must(s.Recv())
}

// watchAll watches all keys from a revision on, and returns the current one.
func (s watchStream) watchAll(from int64) int64 {
	return s.create(&pb.WatchCreateRequest{RangeEnd: []byte{0}, StartRevision: from}).Header.Revision
}

// expect receives events, which are written as key=value@revision.
func (s watchStream) expect(want ...string) {
	s.t.Helper()
	var got []string
	for len(got) < len(want) {
		res := must(s.Recv())
		if len(res.Events) == 0 {
			s.t.Fatalf("%q were followed by %v", got, res)
		}
		for _, e := range res.Events {
			got = append(got, fmt.Sprintf("%s=%s@%d", e.Kv.Key, e.Kv.Value, e.Kv.ModRevision))
		}
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("the events are %q, want %q", got, want)
	}
}

func TestEW4_EveryNodeDeliversWhatIsCompactedAtOnce(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4}, func(t *testing.T, c *nodetest.Cluster) {
		var streams []watchStream
		for i := range c.Servers {
			streams = append(streams, newCaller(t, c, i).openWatchStream(t))
			streams[i].watchAll(0)
		}
		writer := newCaller(t, c, 0)
		var want []string
		for i := range 20 {
			revision := writer.put(t, "k", fmt.Sprint(i))
			must(writer.Compact(t.Context(), &pb.CompactionRequest{Revision: revision}))
			want = append(want, fmt.Sprintf("k=%d@%d", i, revision))
		}
		for _, s := range streams {
			s.expect(want...)
		}
	})
}

func TestEW1_AWatchReplaysAndThenFollows(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		large := strings.Repeat("v", 600<<10)
		c.put(t, "a", large)
		c.put(t, "b", "1")
		s := c.openWatchStream(t)
		s.watchAll(1)
		s.expect("a="+large+"@2", "b=1@3")
		c.put(t, "c", "2")
		s.expect("c=2@4")
	})
}

func (s watchStream) expectProgress(revision int64) {
	s.t.Helper()
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
	if res := must(s.Recv()); res.WatchId != -1 || res.Header.Revision != revision {
		s.t.Fatalf("the progress is %v, want revision %d", res, revision)
	}
}

func TestEW1_WatchesOutlastElectionsMovesSplitsAndMerges(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		var streams []watchStream
		for i := range c.Servers {
			streams = append(streams, newCaller(t, c, i).openWatchStream(t))
			streams[i].watchAll(0)
		}
		writer := newCaller(t, c, 0)
		check := func(after string) {
			revision := writer.put(t, "k", after)
			for _, s := range streams {
				s.expect(fmt.Sprintf("k=%s@%d", after, revision))
				s.expectProgress(revision)
			}
		}
		with, without := c.Holders(watchedShard)
		for _, s := range with {
			c.LeadBy(t, watchedShard, s)
			check("an election")
		}
		must(c.Move(t, watchedShard, with[0], without[0]))
		check("a move")
		at := shardmap.SlotOf(database.NamespaceKey(database.DefaultNamespace))
		must(c.Split(t, &adminv1.SplitShardRequest{Shard: uint64(watchedShard), At: uint32(at)}))
		check("a split")
		must(c.Merge(t, &adminv1.MergeShardRequest{Shard: uint64(watchedShard), Right: uint64(watchedShard + 1)}))
		check("a merge")
	})
}

func TestEW5_ANodeThatIsCutOffEndsItsWatches(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 3, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.LeadBy(t, watchedShard, c.Servers[0])
		s := newCaller(t, c, 0).openWatchStream(t)
		s.watchAll(0)
		c.Network.CutBoth(0, 1)
		c.Network.CutBoth(0, 2)
		if res, err := s.Recv(); status.Code(err) != codes.Unavailable {
			t.Errorf("the stream goes on with %v, %v", res, err)
		}
		c.Network.HealBoth(0, 1)
		c.Network.HealBoth(0, 2)
	})
}

func TestEW5_RemovingANamespaceCancelsItsWatchers(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		user := newCaller(t, c, 0)
		user.put(t, "k", "old")
		s := user.openWatchStream(t)
		revision := s.watchAll(0)
		admin := c.Conn(0)
		defer admin.Close()
		must(adminv1.NewNamespacesClient(admin).RemoveNamespace(t.Context(), &adminv1.RemoveNamespaceRequest{Name: database.DefaultNamespace}))
		createNamespaces(t, c, database.DefaultNamespace)
		for range 3 {
			user.put(t, "k", "new")
		}
		if res := must(s.Recv()); !res.Canceled || res.CompactRevision <= revision+1 || res.CancelReason == "" {
			t.Errorf("the watcher gets %v", res)
		}
		s.watchAll(8)
		s.expect("k=new@8")
	})
}
