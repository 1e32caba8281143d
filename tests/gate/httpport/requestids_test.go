package httpport

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	opGet = kvv1.OperationKind_OPERATION_KIND_GET
	opPut = kvv1.OperationKind_OPERATION_KIND_PUT
	opAdd = kvv1.OperationKind_OPERATION_KIND_ADD
)

// withTenants runs a test on a cluster of some version. Its nodes run this build, and the users
// billing and guest each have the keys under their name.
func withTenants(t *testing.T, level, shards int, test func(*testing.T, *cluster)) {
	var roles []*adminv1.AccessRole
	for name, right := range map[string]adminv1.AccessRight{
		"billing": adminv1.AccessRight_ACCESS_RIGHT_LEASE, "guest": adminv1.AccessRight_ACCESS_RIGHT_VIEW,
	} {
		roles = append(roles, &adminv1.AccessRole{
			Name: name, Rights: []adminv1.AccessRight{right}, Rules: []*adminv1.AccessRule{{Prefix: []byte(name + "/"), Read: true, Write: true}},
		})
	}
	synctest.Test(t, func(t *testing.T) {
		newest := map[int]int{2: level}
		c := &cluster{nodetest.StartSecure(t, nodetest.Options{
			Shards: shards, NewestLevel: func(i int) int { return newest[i] },
			Configure: func(_ int, cfg *config.Config) { cfg.HTTPListen = addressOf(cfg.Name) },
		}, roles...), t}
		if level < shardmap.NewestLevel {
			clear(newest)
			c.must(c.Servers[2].Stop())
			c.must(c.Servers[2].Start())
			c.must(c.AwaitLeaders(t.Context()))
		}
		time.Sleep(3 * time.Second) // until every node has the table
		test(t, c)
	})
}

// txn sends a unary transaction, which the node forwards unless it leads.
func (c *cluster) txn(user string, node int, id *kvv1.RequestId, leaves ...*kvv1.Leaf) (*kvv1.TxnResponse, error) {
	return kvv1.NewKVClient(c.ConnAs(user, node)).Txn(c.t.Context(), &kvv1.TxnRequest{Txn: &kvv1.Txn{Then: leaves, CrossSlot: true}, RequestId: id})
}

// streamed sends an operation on a new stream to the leader of its key.
func (c *cluster) streamed(user string, hello *kvv1.ClientHello, op *kvv1.Operation) (*kvv1.Answer, error) {
	leader := leaderOf(c.Cluster, shardOf(c.Cluster, string(op.Key)))
	stream, err := kvv1.NewKVClient(c.ConnAs(user, leader.Index)).Stream(c.t.Context())
	c.must(err)
	hello.Format = 1
	c.must(stream.Send(&kvv1.ClientFrame{Hello: hello, Operations: []*kvv1.Operation{op}}))
	for {
		frame, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if len(frame.Answers) > 0 {
			return frame.Answers[0], nil
		}
	}
}

func requestID(client []byte, number, lowestOpen uint64) *kvv1.RequestId {
	return &kvv1.RequestId{ClientId: client, Number: number, LowestOpen: lowestOpen, NotAfterUs: uint64(time.Now().Add(5 * time.Minute).UnixMicro())}
}

// idempotencyID is the request ID that nodes derive from an Idempotency-Key.
func idempotencyID(user, key string, op *kvv1.Operation) *kvv1.RequestId {
	input, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend(fmt.Appendf(nil, "%c%s%c%s", len(user), user, len(key), key), op)
	sum := sha256.Sum256(input)
	return requestID(fmt.Appendf(nil, "idempotency-key%d", sum[8]%2), binary.BigEndian.Uint64(sum[:])>>1, 0)
}

var guestPut = &kvv1.Leaf{Kind: opPut, Key: []byte("guest/x")}

func TestP3_NoUserReachesTheIdempotencyKeysOfAnother(t *testing.T) {
	withTenants(t, shardmap.NewestLevel, 1, func(t *testing.T, c *cluster) {
		billing := c.withCertificate("billing", 0)
		refused := func(what string, id *kvv1.RequestId) {
			t.Helper()
			for node := range c.Servers {
				if r, err := c.txn("guest", node, id, guestPut); status.Code(err) != codes.InvalidArgument {
					t.Errorf("%s through node %d: %v, %v", what, node, r, err)
				}
			}
		}
		billing.put("billing/card", "4111")
		billing.do("POST", "/v1/txn", `{"then": [{"op": "get", "key": "billing/card"}]}`, "Idempotency-Key: order-1").want(http.StatusOK)
		refused("reading a result", idempotencyID("billing", "order-1", &kvv1.Operation{
			Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: &kvv1.Txn{Then: []*kvv1.Leaf{{Kind: opGet, Key: []byte("billing/card")}}},
		}))

		refused("suppressing a write", idempotencyID("billing", "order-2", &kvv1.Operation{Kind: opPut, Key: []byte("billing/paid"), Value: []byte("1")}))
		billing.do("PUT", "/v1/kv/billing/paid", "1", "Idempotency-Key: order-2").want(http.StatusNoContent)
		if r := billing.get("billing/paid"); r.body != "1" {
			t.Errorf("an acknowledged write is missing: %s", r.body)
		}

		for _, client := range []string{"idempotency-key0", "idempotency-key1"} {
			id := requestID([]byte(client), 1<<63, 1<<63)
			refused("closing all numbers", id)
			op := &kvv1.Operation{Kind: opPut, Key: guestPut.Key, Number: id.Number, NotAfterUs: id.NotAfterUs}
			if a, err := c.streamed("guest", &kvv1.ClientHello{ClientId: id.ClientId}, op); err != nil || a.Error.GetKind() != kvv1.ErrorKind_ERROR_KIND_INVALID {
				t.Errorf("as the client ID of a stream: %v, %v", a, err)
			}
			op.ClientId, op.LowestOpen = id.ClientId, id.LowestOpen
			if a, err := c.streamed("guest", &kvv1.ClientHello{}, op); err != nil || a.Error.GetKind() != kvv1.ErrorKind_ERROR_KIND_INVALID {
				t.Errorf("as the client ID of an operation: %v, %v", a, err)
			}
		}
		billing.do("PUT", "/v1/kv/billing/paid", "2", "Idempotency-Key: order-3").want(http.StatusNoContent)
	})
}

func TestTheClientIDOfALeaseHolderStaysPrivate(t *testing.T) {
	withTenants(t, shardmap.NewestLevel, 1, func(t *testing.T, c *cluster) {
		id := []byte("the holder's id!")
		for granted := false; !granted; time.Sleep(100 * time.Millisecond) {
			a, err := c.streamed("billing", &kvv1.ClientHello{ClientId: id, LeasePrefixes: [][]byte{[]byte("billing/")}},
				&kvv1.Operation{Kind: opGet, Key: []byte("billing/card"), WantLease: true})
			c.must(err)
			granted = a.LeaseResult == kvv1.LeaseResult_LEASE_RESULT_GRANTED
		}
		admin := adminv1.NewAdminClient(c.ConnAs("guest", leaderOf(c.Cluster, shardOf(c.Cluster, "billing/card")).Index))
		for _, local := range []bool{false, true} {
			report, err := admin.CacheLeases(t.Context(), &adminv1.CacheLeasesRequest{Local: local})
			c.must(err)
			if len(report.Holders) != 1 || report.Holders[0].Client.Id != hex.EncodeToString(id[:4]) {
				t.Errorf("local %t: the holders are %v", local, report.Holders)
			}
		}
	})
}

// inShards returns one key of a user in each shard, each time in the same slots.
func (c *cluster) inShards(user string) (keys []string) {
	seen := make(map[shardmap.ShardID]bool)
	for i := range 20 {
		if key := fmt.Sprintf("%s/{%d}", user, i); !seen[shardOf(c.Cluster, key)] {
			seen[shardOf(c.Cluster, key)], keys = true, append(keys, key)
		}
	}
	return keys
}

func additions(keys []string, delta int64) (leaves []*kvv1.Leaf) {
	for _, key := range keys {
		leaves = append(leaves, &kvv1.Leaf{Kind: opAdd, Key: []byte(key), Delta: delta})
	}
	return leaves
}

// The guest knows the client ID, and uses it on every path that a write can take.
func TestP3_ARequestIDBelongsToItsUser(t *testing.T) {
	withTenants(t, shardmap.NewestLevel, 2, func(t *testing.T, c *cluster) {
		var clients byte
		check := func(path string, send func(user string, id *kvv1.RequestId, delta int64) (sum int64, repeated bool)) {
			clients++
			client := bytes.Repeat([]byte{clients}, 16)
			first, _ := send("billing", requestID(client, 1, 1), 1000)
			for _, id := range []*kvv1.RequestId{requestID(client, 1, 1), requestID(client, 2, 1), requestID(client, 1<<63, 1<<63)} {
				if sum, repeated := send("guest", id, 1); repeated || sum >= 1000 {
					t.Errorf("%s: the guest got %d for number %d; repeated: %t", path, sum, id.Number, repeated)
				}
			}
			if sum, repeated := send("billing", requestID(client, 1, 1), 1000); sum != first || !repeated {
				t.Errorf("%s: the retry got %d, not %d; repeated: %t", path, sum, first, repeated)
			}
			if sum, repeated := send("billing", requestID(client, 2, 1), 1000); sum != first+1000 || repeated {
				t.Errorf("%s: the next write got %d after %d; repeated: %t", path, sum, first, repeated)
			}
		}
		check("stream", func(user string, id *kvv1.RequestId, delta int64) (int64, bool) {
			a, err := c.streamed(user, &kvv1.ClientHello{}, &kvv1.Operation{
				Kind: opAdd, Key: []byte(c.inShards(user)[0]), Delta: delta,
				ClientId: id.ClientId, Number: id.Number, LowestOpen: id.LowestOpen, NotAfterUs: id.NotAfterUs,
			})
			c.must(err)
			return a.Counter, a.Repeated
		})
		for node := range c.Servers {
			for shards := 1; shards <= 2; shards++ {
				check(fmt.Sprintf("%d shards through node %d", shards, node), func(user string, id *kvv1.RequestId, delta int64) (int64, bool) {
					r, err := c.txn(user, node, id, additions(c.inShards(user)[:shards], delta)...)
					c.must(err)
					return r.Leaves[0].Counter, r.Repeated
				})
			}
		}
	})
}

func (c *cluster) finishUpgrade() {
	_, err := adminv1.NewAdminClient(c.ConnAs(nodetest.Root, leaderOf(c.Cluster, shardmap.SystemShard).Index)).FinishUpgrade(c.t.Context(), &adminv1.FinishUpgradeRequest{})
	c.must(err)
	for _, s := range c.Servers { // the call can return before any node has published the new map
		for s.Node().Map().Level() < shardmap.NewestLevel {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

func TestP3_RetriesThatStraddleTheEndOfAnUpgradeCountOnce(t *testing.T) {
	withTenants(t, shardmap.OldestLevel, 2, func(t *testing.T, c *cluster) {
		keys, client := c.inShards("billing"), []byte("a billing client")
		sendAll := func(node int, round uint64) {
			for shards := range uint64(2) {
				_, err := c.txn("billing", node, requestID(client, 2*round+shards, 1), additions(keys[:shards+1], 1)...)
				c.must(err)
			}
			c.withCertificate("billing", node).do("POST", "/v1/counters/"+keys[0], "", fmt.Sprint("Idempotency-Key: ", round)).want(http.StatusOK)
		}
		sendAll(0, 1)
		c.finishUpgrade()

		// The guest can no longer close what was recorded without a user.
		_, err := c.txn("guest", 0, requestID(client, 1<<63, 1<<63), additions(c.inShards("guest")[:1], 1)...)
		c.must(err)
		for node, s := range c.Servers {
			sendAll(node, 1)
			sendAll(node, 2)
			c.must(s.Stop())
			c.must(s.Start())
			c.must(c.AwaitLeaders(t.Context()))
		}
		billing := c.withCertificate("billing", 0)
		if got := strings.Join([]string{billing.get(keys[0]).body, billing.get(keys[1]).body}, " "); got != "6 2" {
			t.Errorf("the counters are %s, want 6 2", got)
		}
	})
}
