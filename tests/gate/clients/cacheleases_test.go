package clients

import (
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

// holdSilently obtains a lease on a key through a stream that never acknowledges a revocation.
func holdSilently(t *testing.T, node nodetest.Client, key string) {
	t.Helper()
	stream, err := node.Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	hello := &kvv1.ClientHello{Format: 1, ClientId: []byte("0123456789abcdef"), LeasePrefixes: [][]byte{[]byte("config/")}}
	for id := uint64(1); id < 10; id++ {
		get := &kvv1.Operation{Id: id, Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(key), WantLease: true}
		if err := stream.Send(&kvv1.ClientFrame{Hello: hello, Operations: []*kvv1.Operation{get}}); err != nil {
			t.Fatal(err)
		}
		hello = nil
		var frame *kvv1.ServerFrame
		for len(frame.GetAnswers()) == 0 {
			if frame, err = stream.Recv(); err != nil {
				t.Fatal(err)
			}
		}
		if frame.GetAnswers()[0].GetLeaseResult() == kvv1.LeaseResult_LEASE_RESULT_GRANTED {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("no lease was granted")
}

func TestASilentLeaseHolderIsVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: nodetest.WithAdmin})
		leader := c.Leader(2).Index
		other := c.Client(t, (leader+1)%3)
		report := func() *adminv1.CacheLeasesResponse {
			t.Helper()
			r, err := other.CacheLeases(t.Context(), &adminv1.CacheLeasesRequest{})
			if err != nil || !r.GetEnabled() || len(r.GetNodes()) != 3 {
				t.Fatalf("%v, %v", r, err)
			}
			return r
		}
		wantMetrics := func(want map[string]float64) {
			t.Helper()
			series, _ := c.Scrape(t, leader)
			for name, value := range want {
				if got, found := series[name]; !found || got != value {
					t.Errorf("%s is %v (found: %t), want %v", name, got, found, value)
				}
			}
		}

		holdSilently(t, c.Client(t, leader), "config/a")
		written := make(chan struct{})
		go func() {
			defer close(written)
			other.MustPut("config/a", "v")
		}()
		time.Sleep(500 * time.Millisecond)
		if r := report(); len(r.GetPrefixes()) != 1 || len(r.GetHolders()) != 1 || r.GetHolders()[0].GetWaitingUs() == 0 {
			t.Errorf("while the write waits: %v", r)
		}
		wantMetrics(map[string]float64{
			`ringfort_lease_requests_total{result="granted"}`: 1, `ringfort_lease_requests_total{result="denied"}`: 0,
			"ringfort_lease_active": 1, "ringfort_lease_revocations_total": 1, "ringfort_lease_waiting_writes": 1,
		})

		<-written
		if r := report(); len(r.GetHolders()) != 0 || len(r.GetDelays()) != 1 || r.GetDelays()[0].GetExpired() != 1 {
			t.Errorf("after the lease has expired: %v", r)
		}
		wantMetrics(map[string]float64{
			"ringfort_lease_active": 0, "ringfort_lease_memory_bytes": 0, "ringfort_lease_waiting_writes": 0,
			"ringfort_lease_revocations_overdue_total": 1, "ringfort_lease_blocked_writes_total": 1,
		})

		if err := c.Servers[leader].Stop(); err != nil {
			t.Fatal(err)
		}
		for i, n := range report().GetNodes() {
			if missing := n.GetError() != ""; missing != (i == leader) {
				t.Errorf("after node %d has stopped: %v", leader+1, n)
			}
		}
	})
}
