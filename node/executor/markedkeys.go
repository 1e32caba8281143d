package executor

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	markedKeysTimeout = 3 * time.Second
	markedKeysScans   = 16 // at a time
)

// RefuseMarkedKeys keeps an upgrade from giving another meaning to keys that an older release has stored
// (DB4). A shard that no replica serves causes only a warning, because its repair may need the upgrade.
func RefuseMarkedKeys(ctx context.Context, m *shardmap.Map, peers Peers, clock clock.Clock, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, markedKeysTimeout)
	defer cancel()
	c, err := client.Open(ctx, endpointsOf(m), client.WithClusterID(m.ClusterID()), client.WithDialer(peers.Dial),
		client.WithClock(clock), client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All))))
	if err != nil {
		return err
	}
	var scans errgroup.Group
	scans.SetLimit(markedKeysScans)
	for _, record := range m.Records() {
		if record.Shard == shardmap.SystemShard {
			continue
		}
		scans.Go(func() error {
			count, err := c.Count(ctx, client.Prefix(database.Marker).InSlots(record.Arc), client.Any())
			if count > 0 {
				return kverr.New(kverr.Conflict, "the cluster version remains %d because some keys begin with %s, which marks the keys of other databases: %s",
					m.Level(), database.Marker, kvserver.MarkedKeysAdvice)
			}
			if err != nil {
				log.Warn("a shard could not be checked for keys with the prefix of other databases", "shard", record.Shard, "prefix", database.Marker, "error", err)
			}
			return nil
		})
	}
	return errors.Join(scans.Wait(), c.Close())
}
