package clients

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// With a version of each shard for each scan, these would be too many parts for a transaction or a check.
const (
	manyShards = 48
	manyScans  = txnsize.MaxParts/manyShards + 20
)

func record(i int) client.Keys { return client.Prefix(account(i) + "/") }

// startManyShards has two nodes that each check a part of the shards, all of which have different versions.
func startManyShards(t *testing.T, o nodetest.Options) *nodetest.Cluster {
	o.Nodes, o.ReplicationFactor, o.Shards = 2, 1, manyShards
	c := nodetest.Start(t, o)
	writeEveryShard(openApplication(t, c))
	return c
}

func writeEveryShard(app application) {
	app.fill(100*manyShards, func(i int) string { return fmt.Sprint("other/", i) }, "")
}

func TestRG1_ManyScansOfManyShardsCommitOnlyIfUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startManyShards(t, nodetest.Options{})
		other, afterCheck := openApplication(t, c), func() {}
		app := openApplication(t, c, client.WithDialOptions(grpc.WithChainUnaryInterceptor(
			func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
				err := call(ctx, method, req, reply, cc, opts...)
				if _, isCheck := req.(*kvv1.CheckRequest); isCheck {
					afterCheck()
				}
				return err
			})))
		errRepeated := errors.New("the function was run again")
		for n, s := range []struct {
			written string // when a key is added to the range of scan 1
			node    int    // that has the key
			commits bool
		}{
			{"before its scan", 0, true},
			{"after its scan", 0, false},
			{"after the check", 0, false},
			{"after the check", 1, false},
		} {
			key := keyOnNode(t, c, account(1)+fmt.Sprint("/", n, "/"), s.node)
			write := func(when string) {
				if when == s.written {
					other.put(key, "")
				}
			}
			runs := 0
			afterCheck = func() { write("after the check") }
			err := app.Update(t.Context(), func(tx *client.Tx) error {
				if runs++; runs > 1 {
					return errRepeated
				}
				for i := range manyScans {
					if i == 1 {
						write("before its scan")
					}
					for range tx.Scan(record(i)) { // Update reports an error
					}
					if i == 1 {
						write("after its scan")
						other.put("other/0", "") // so the scans have different versions
					}
				}
				tx.Put("result", nil)
				return nil
			})
			if s.commits && err != nil || !s.commits && !errors.Is(err, errRepeated) {
				t.Errorf("with a write %s, got %v", s.written, err)
			}
		}
	})
}

func TestRG1_ManyScansCommitAcrossASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startManyShards(t, nodetest.Options{})
		app, runs := openApplication(t, c), 0
		err := app.Update(t.Context(), func(tx *client.Tx) error {
			runs++
			for i := range manyScans {
				if i == manyScans/2 && runs == 1 {
					if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: 100}); err != nil {
						return err
					}
					writeEveryShard(app)
				}
				for range tx.Scan(record(i)) { // Update reports an error
				}
			}
			tx.Put("result", nil)
			return nil
		})
		if err != nil || runs != 1 {
			t.Errorf("after %d runs: %v", runs, err)
		}
	})
}

func TestRG1_ManyRangesOfOneTokenFitInATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, startManyShards(t, nodetest.Options{}))
		_, token, err := app.page(client.All(), client.Consistent())
		if err != nil {
			t.Fatal(err)
		}
		commit := func(ranges int) (client.TxnResult, error) {
			txn := app.Txn().If(client.Empty(client.Prefix("none/")))
			for i := range ranges {
				txn.If(client.Unchanged(record(i), token))
			}
			return txn.Then(client.OpPut("result", nil)).Commit(t.Context(), client.CrossSlot())
		}
		const most = 15_900 // as on one shard
		if result, err := commit(most); err != nil || !result.Succeeded {
			t.Errorf("got %+v, %v", result, err)
		}
		if _, err := commit(txnsize.MaxParts/txnsize.RangeParts + 1); !errors.Is(err, client.ErrTooLarge) {
			t.Errorf("beyond the limit, got %v", err)
		}
		app.put(account(7)+"/a", "")
		if result, err := commit(manyScans); err != nil || result.FailedCompare != 1+8 {
			t.Errorf("after a write, got %+v, %v", result, err)
		}
	})
}

// keyOnNode returns a key with a prefix, whose shard has a replica on a node.
func keyOnNode(t *testing.T, c *nodetest.Cluster, prefix string, node int) string {
	for i := range 1000 {
		key := fmt.Sprint(prefix, i)
		rec, _ := c.Servers[0].Node().Map().Lookup(shardmap.SlotOf([]byte(key)))
		if with, _ := c.Holders(rec.Shard); with[0] == c.Servers[node] {
			return key
		}
	}
	t.Fatalf("node %d has no shard", node)
	return ""
}
