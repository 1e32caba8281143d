package executor

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	markedKeysTimeout = 3 * time.Second // for each shard
	markedKeysScans   = 16              // at a time
)

// ShardToCheck is a shard for RefuseMarkedKeys.
type ShardToCheck struct {
	shardmap.Record
	// Leaderless permits a stale read, because the recovery of a quorum may require the upgrade.
	Leaderless bool
}

// RefuseMarkedKeys keeps an upgrade from giving another meaning to keys that an older release has stored
// (DB4). It also fails if one of the shards does not answer.
func RefuseMarkedKeys(ctx context.Context, m *shardmap.Map, shards []ShardToCheck, peers Peers, clock clock.Clock) error {
	c, err := client.Open(ctx, endpointsOf(m), client.WithClusterID(m.ClusterID()), client.WithDialer(peers.Dial),
		client.WithClock(clock), client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All))))
	if err != nil {
		return err
	}
	scans, ctx := errgroup.WithContext(ctx)
	scans.SetLimit(markedKeysScans)
	for _, shard := range shards {
		scans.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, markedKeysTimeout)
			defer cancel()
			var opts []client.ScanOption
			if shard.Leaderless {
				opts = append(opts, client.Any())
			}
			count, err := c.Count(ctx, client.Prefix(database.Marker).InSlots(shard.Arc), opts...)
			if count > 0 {
				return kverr.New(kverr.Conflict, "the cluster version remains %d because some keys begin with %s, which marks the keys of other databases: %s",
					m.Level(), database.Marker, "move them to other names")
			}
			if err != nil {
				return kverr.New(kverr.Conflict, "the cluster version remains %d because shard %d could not be checked for keys that begin with %s (%v): "+
					"see kvctl cluster status, and try again when the shard responds", m.Level(), shard.Shard, database.Marker, err)
			}
			return nil
		})
	}
	return errors.Join(scans.Wait(), c.Close())
}
