package etcdport

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/node/nodetest"
)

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
