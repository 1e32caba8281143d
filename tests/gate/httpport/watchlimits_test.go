package httpport

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// wantRefusedWatches requires that the status of the first node names a limit.
func (a *caller) wantRefusedWatches(limit string) {
	a.t.Helper()
	conn := a.cluster.Conn(0)
	defer conn.Close()
	status, err := adminv1.NewAdminClient(conn).NodeStatus(a.t.Context(), &adminv1.NodeStatusRequest{})
	if got := status.GetRefusedWatches(); err != nil || !strings.Contains(got, limit) {
		a.t.Errorf("the status has %q, want %q: %v", got, limit, err)
	}
}

// wantWatchLimit requires that a new watch is refused, and that it and the status name the limit.
func (a *caller) wantWatchLimit(query, limit string) {
	a.t.Helper()
	if p := a.do("GET", "/v1/watch?"+query, "").wantProblem(429, "overloaded"); !strings.Contains(p.Detail, limit) {
		a.t.Errorf("the problem is %q, want %q", p.Detail, limit)
	}
	a.wantRefusedWatches(limit)
}

// With a gRPC stream for each watch and shard, these watches would leave none for the scan.
func TestTheLimitOfHTTPWatchesLeavesRoomForScans(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 5, Configure: smallMemory}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		watches := make([]*rawConn, 1024)
		for i := range watches {
			watches[i] = a.raw("GET", "/v1/watch?prefix=idle/")
		}
		for i, w := range watches {
			if status := w.head().StatusCode; status != 200 {
				t.Fatalf("watch %d got the status %d", i, status)
			}
		}
		a.wantWatchLimit("prefix=k", "limit of 1024 watches over HTTP")
		a.do("GET", "/v1/kv?limit=1", "").want(200)
		watches[0].Close()
		a.watch("prefix=k")
	})
}

func TestAWatchAtTheNodesLimitIsRefusedOrStalls(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1, Configure: smallMemory}, func(t *testing.T, c *nodetest.Cluster) {
		const limit = "their share of --max-client-memory"
		a, prefix := newCaller(t, c, 0, nil), strings.Repeat("k", 1000)
		position := a.page("").Position
		release := useUpWatchMemory(t, c, len(prefix))
		defer release()
		a.wantWatchLimit("prefix="+prefix, limit)

		s := a.watch("prefix="+prefix, "Last-Event-ID: "+position) // it gets its status before the stall
		a.put(prefix, "v")
		if e := s.next(); !strings.Contains(decode[struct{ Stalled string }](t, e.data).Stalled, limit) {
			t.Errorf("the resumed watch got %+v", e)
		}
		release()
		if set := s.change(); set.Changes[0].Value != "v" {
			t.Errorf("after the stall: %+v", set)
		}
	})
}

// useUpWatchMemory starts watches until the node has no room for another prefix of some length.
func useUpWatchMemory(t *testing.T, c *nodetest.Cluster, length int) (release func()) {
	kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial))
	if err != nil {
		t.Fatal(err)
	}
	var prefixes []client.Keys
	for i := range client.MaxWatchSelections {
		prefixes = append(prefixes, client.Prefix(fmt.Sprintf("%0*d", length, 2*i)))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for size := len(prefixes); size > 0; {
		accepted := make(chan bool)
		running.Go(func() {
			defer close(accepted)
			for ch := range kv.WatchMany(ctx, prefixes[:size], client.WithStalls()) {
				if ch.Kind != client.Progress {
					return
				}
				accepted <- true
			}
		})
		if !<-accepted {
			size /= 4
		}
	}
	time.Sleep(time.Minute + time.Second) // until the status has forgotten these refusals
	return sync.OnceFunc(func() { cancel(); running.Wait(); kv.Close() })
}
