package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/shardmap"
)

// nodeFlags make nodes that take faults, and whose logs are so short that whoever was
// away for some seconds needs a snapshot.
func nodeFlags() []string {
	return []string{
		"--fault-injection", "--log-bytes-per-shard", "64KiB", "--max-log-bytes", "32MiB", "--flush-interval", "1s",
		"--max-retained-log-bytes", "256KiB", "--snapshot-rate", "16MiB", "--low-space", "4MiB", "--ballast-size", "8MiB",
	}
}

// view is the cluster's own word on its shards, before any is split.
type view struct {
	// arcs are those of the shards once all are split. The checkers want keys that stay in
	// one shard together: the second half of a shard has a number of its own from the start.
	arcs   map[shardmap.ShardID]shardmap.Arc
	shards []shardmap.ShardID
	cuts   []shardmap.Slot // where shards may be split
}

// secondHalf is added to a shard's id.
const secondHalf = 1 << 20

// shardOf finds a key's shard, or half of one; 0 for none.
func (v *view) shardOf(key string) shardmap.ShardID {
	slot := shardmap.SlotOf([]byte(key))
	for id, arc := range v.arcs {
		if arc.Contains(slot) {
			return id
		}
	}
	return 0
}

// keyIn is a key of a shard.
func (v *view) keyIn(shard shardmap.ShardID, prefix string) string {
	for n := 0; ; n++ {
		if key := fmt.Sprintf("%s-%d", prefix, n); v.shardOf(key) == shard {
			return key
		}
	}
}

func askView(ctx context.Context, c *local.Cluster, endpoints []string) (*view, error) {
	status, err := askStatus(ctx, c, endpoints)
	if err != nil {
		return nil, err
	}
	v := &view{arcs: make(map[shardmap.ShardID]shardmap.Arc)}
	for _, s := range status.GetShards() {
		rec := s.GetRecord()
		if id := shardmap.ShardID(rec.GetShard()); id != shardmap.SystemShard {
			from, to := shardmap.Slot(rec.GetArc().GetFrom()), shardmap.Slot(rec.GetArc().GetTo())
			cut := from + (to-from)/2
			v.arcs[id], v.arcs[id+secondHalf] = shardmap.Arc{From: from, To: cut}, shardmap.Arc{From: cut, To: to}
			v.shards, v.cuts = append(v.shards, id), append(v.cuts, cut)
		}
	}
	return v, nil
}

// askStatus asks the endpoints one after the other until one answers.
func askStatus(ctx context.Context, c *local.Cluster, endpoints []string) (status *adminv1.ClusterStatusResponse, err error) {
	var errs []error
	for _, address := range endpoints {
		err := ask(ctx, c, address, askTimeout, func(ctx context.Context, admin adminv1.AdminClient) (err error) {
			status, err = admin.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
			return err
		})
		if err == nil {
			return status, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", address, err))
	}
	return nil, errors.Join(errs...)
}

// askAny is askStatus of all nodes in random order.
func askAny(ctx context.Context, c *local.Cluster, rng *rand.Rand) (*adminv1.ClusterStatusResponse, error) {
	endpoints, err := c.Endpoints()
	if err != nil {
		return nil, err
	}
	rng.Shuffle(len(endpoints), func(i, j int) { endpoints[i], endpoints[j] = endpoints[j], endpoints[i] })
	return askStatus(ctx, c, endpoints)
}

func ask(ctx context.Context, c *local.Cluster, address string, timeout time.Duration, question func(context.Context, adminv1.AdminClient) error,
) error {
	return withConn(ctx, c, address, timeout, func(ctx context.Context, conn *grpc.ClientConn) error {
		return question(ctx, adminv1.NewAdminClient(conn))
	})
}

func withConn(ctx context.Context, c *local.Cluster, address string, timeout time.Duration, use func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	security, err := c.Credentials()
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(security))
	if err != nil {
		return err
	}
	defer conn.Close()
	return use(ctx, conn)
}

// transfers hands the leaderships of about half of all shards to whom their leaders
// choose.
func transfers(ctx context.Context, c *local.Cluster, rng *rand.Rand) (moved int) {
	status, err := askAny(ctx, c, rng)
	if err != nil {
		return 0
	}
	addresses := make(map[string]string)
	for _, n := range status.GetNodes() {
		addresses[n.GetNode().GetId()] = n.GetNode().GetAddress()
	}
	for _, s := range status.GetShards() {
		address, led := addresses[s.GetLeaderNode()]
		if !led || rng.IntN(2) == 0 {
			continue
		}
		err := ask(ctx, c, address, askTimeout, func(ctx context.Context, admin adminv1.AdminClient) error {
			_, err := admin.TransferLeader(ctx, &adminv1.TransferLeaderRequest{Shard: s.GetRecord().GetShard()})
			return err
		})
		if err == nil {
			moved++
		}
	}
	return moved
}

// leaderOf is the number of a node that leads some data shard.
func leaderOf(ctx context.Context, c *local.Cluster, rng *rand.Rand) (int, bool) {
	names, err := c.Names()
	if err != nil {
		return 0, false
	}
	status, err := askAny(ctx, c, rng)
	if err != nil {
		return 0, false
	}
	var leaders []int
	for _, s := range status.GetShards() {
		for _, n := range status.GetNodes() {
			if s.GetRecord().GetShard() != uint64(shardmap.SystemShard) && n.GetNode().GetId() == s.GetLeaderNode() {
				leaders = append(leaders, slices.Index(names, n.GetNode().GetName()))
			}
		}
	}
	if len(leaders) == 0 {
		return 0, false
	}
	i := leaders[rng.IntN(len(leaders))]
	return i, i >= 0
}

// target is the endpoints as client.Open wants them.
func target(endpoints []string) string { return "kv://" + strings.Join(endpoints, ",") }

// clusterTimeout bounds the start of the cluster, and its recovery.
const clusterTimeout = 2 * time.Minute
