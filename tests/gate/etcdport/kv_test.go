package etcdport

import (
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestAnyNodeServesANamespace(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4}, func(t *testing.T, c *nodetest.Cluster) {
		for i := range c.Servers {
			if got := newCaller(t, c, i).put(t, "k", fmt.Sprint(i)); got != int64(2+i) {
				t.Fatalf("put %d has the revision %d", i, got)
			}
		}
		for i := range c.Servers {
			if got := must(newCaller(t, c, i).all(t, int64(2+i))).Kvs; string(got[0].Value) != fmt.Sprint(i) {
				t.Errorf("revision %d has %v", 2+i, got)
			}
		}
	})
}

// fill puts n keys with the prefix k.
func (c caller) fill(t *testing.T, n int) {
	for first := 0; first < n; first += 100 {
		var txn pb.TxnRequest
		for i := first; i < min(first+100, n); i++ {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "k%06d", i), Value: []byte("v")}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		must(c.Txn(t.Context(), &txn))
	}
}

func TestNS2_ALargeDeletionIsOneRevision(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		const keys = 30_000 // more than the budget of one command
		c.fill(t, keys)
		before := must(c.all(t, 0)).Header.Revision
		res := must(c.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true}))
		if res.Header.Revision != before+1 || res.Deleted != keys || len(res.PrevKvs) != keys {
			t.Errorf("after revision %d, revision %d has deleted %d keys and returned %d", before, res.Header.Revision, res.Deleted, len(res.PrevKvs))
		}
		if now := must(c.all(t, 0)); now.Count != 0 || now.Header.Revision != before+1 {
			t.Errorf("revision %d still has %d keys", now.Header.Revision, now.Count)
		}
	})
}

func TestAPhysicalCompactionEndsTheEarlierRevisions(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		old := c.put(t, "k", "old")
		must(c.Compact(t.Context(), &pb.CompactionRequest{Revision: c.put(t, "k", "new"), Physical: true}))
		if _, err := c.all(t, old); !errors.Is(err, rpctypes.ErrGRPCCompacted) {
			t.Errorf("a compacted revision is read with %v", err)
		}
	})
}

func TestASerializableReadSeesTheWritesOfItsEndpoint(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.LeadBy(t, 2, c.Servers[0])
		follower := newCaller(t, c, 1)
		follower.put(t, "k", "old")
		c.Servers[1].SlowApply(50 * time.Millisecond)
		written := follower.put(t, "k", "new")
		if got := must(follower.Range(t.Context(), &pb.RangeRequest{Key: []byte("k"), Serializable: true})); got.Header.Revision != written {
			t.Errorf("after revision %d, the endpoint shows %v", written, got)
		}
	})
}

func TestASortedRangeNeedsMemoryOnlyForItsResult(t *testing.T) {
	small := nodetest.Options{Nodes: 1, Shards: 1, Configure: func(_ int, c *config.Config) { c.MaxClientMemory = 64 << 20 }}
	withCluster(t, small, func(t *testing.T, cluster *nodetest.Cluster) {
		c := newCaller(t, cluster, 0)
		for i := range 70 {
			c.put(t, fmt.Sprint("k", i), string(make([]byte, 1<<20)))
		}
		newest := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_DESCEND, Limit: 2}
		res := must(c.Range(t.Context(), newest))
		if len(res.Kvs) != 2 || string(res.Kvs[0].Key) != "k69" || string(res.Kvs[1].Key) != "k68" || !res.More || res.Count != 70 {
			t.Errorf("it returns %d of %d keys, from %q on", len(res.Kvs), res.Count, res.Kvs[0].Key)
		}
		if _, err := c.all(t, 0); err == nil {
			t.Error("all keys fit into the client memory, so the test shows nothing")
		}
	})
}

func TestADeletionReturnsThePreviousValuesOrDeletesNothing(t *testing.T) {
	small := nodetest.Options{Nodes: 1, Shards: 1, Configure: func(_ int, c *config.Config) { c.MaxClientMemory = 64 << 20 }}
	withCluster(t, small, func(t *testing.T, cluster *nodetest.Cluster) {
		c := newCaller(t, cluster, 0)
		for i := range 18 {
			c.put(t, fmt.Sprintf("k%02d", i), string(make([]byte, 1<<20)))
		}
		all := &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true}
		if _, err := c.DeleteRange(t.Context(), all); status.Code(err) != codes.InvalidArgument {
			t.Errorf("a deletion that exceeds the memory gets %v", err)
		}
		newWeb(t, cluster).expect(400, `{"code":3,"message":"ringfort: the request needs more`, "POST /v3/kv/deleterange", `{"key":"aw==","range_end":"bA==","prev_kv":true}`)
		txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: all}}}}
		if _, err := c.Txn(t.Context(), txn); status.Code(err) != codes.InvalidArgument {
			t.Errorf("a transaction with that deletion gets %v", err)
		}
		for _, end := range []string{"k09", "l"} {
			res := must(c.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte(end), PrevKv: true}))
			if res.Deleted != 9 || len(res.PrevKvs) != 9 || len(res.PrevKvs[8].Value) != 1<<20 {
				t.Errorf("up to %s, %d keys are deleted, and %d returned", end, res.Deleted, len(res.PrevKvs))
			}
		}
	})
}
