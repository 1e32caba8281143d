package auth

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const migrationHeader = "ringfort-migration"

var errMigrating = kverr.New(kverr.Unavailable, "this cluster serves no keys until it has been migrated to cluster version %d: "+
	"start all nodes with this release, and see their logs (docs/operate/upgrade.md#older-clusters)", shardmap.OldestLevel)

// AsMigration marks the calls of a node that converts keys while their use is still refused.
func AsMigration(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, migrationHeader, "1")
}

// checkMigrated refuses the use of keys below OldestLevel. Older nodes may still lead shards then.
func (g *Guard) checkMigrated(ctx context.Context) error {
	if g.o.Map == nil {
		return nil
	}
	if m := g.o.Map(); m == nil || m.Level() >= shardmap.OldestLevel {
		return nil
	}
	if _, fromNode := authInfo(ctx).(holderInfo); fromNode && len(metadata.ValueFromIncomingContext(ctx, migrationHeader)) > 0 {
		return nil
	}
	return errMigrating
}
