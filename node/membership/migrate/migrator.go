package migrate

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	retryPause   = time.Second      // follows a failed attempt
	warnInterval = 10 * time.Second // separates the log lines about failed attempts
)

// firstWithFences is the first cluster version at which a restore keeps clients out.
const firstWithFences = 9

// Migrator raises the cluster version to OldestLevel. Every node runs one, and that of the system shard's
// leader does the work.
type Migrator struct {
	Maps       *maps.Holder
	Catalog    func() (catalog.Catalog, bool) // the local replica of the system shard, if any
	Leadership *wake.Broadcast                // fires when the leader of that shard changes
	Pool       *peers.Pool
	Leaders    *leadersearch.Tracker
	Poll       func(context.Context, []shardmap.Node) []peers.Status
	Logger     *slog.Logger
}

// Run returns when the node has a map with at least OldestLevel, or when ctx ends.
func (m *Migrator) Run(ctx context.Context) {
	warn := rate.Sometimes{Interval: warnInterval}
	for ctx.Err() == nil {
		leadership, mapChanged := m.Leadership.Next(), m.Maps.Changed()
		current := m.Maps.Map()
		if current != nil && current.Level() >= shardmap.OldestLevel {
			return
		}
		var again <-chan time.Time
		if system, ok := m.Catalog(); current != nil && ok && system.Leads() {
			err := m.migrate(ctx, system)
			if err != nil && ctx.Err() == nil {
				warn.Do(func() {
					m.Logger.Warn("the migration is unfinished, so the cluster serves no keys yet; retrying", "error", err)
				})
			}
			again = time.After(retryPause)
		}
		select {
		case <-ctx.Done():
		case <-leadership:
		case <-mapChanged:
		case <-again:
		}
	}
}

func (m *Migrator) migrate(ctx context.Context, system catalog.Catalog) error {
	current, err := system.Map(ctx)
	if err != nil {
		return err
	}
	statuses := m.Poll(ctx, current.Nodes())
	if err := checkQuorums(current, statuses); err != nil {
		return err
	}
	// Such a cluster has served clients during its restore. It would close now, and resuming would overwrite their writes.
	if mark := current.Restoring(); mark != "" && current.Level() < firstWithFences {
		return kverr.New(kverr.Conflict, "the restore of backup %s is unfinished: "+
			"run kvctl backup abandon-restore --keep-keys, and then restore what is missing with --if-absent", mark)
	}
	if current.Level() < firstWithDatabases {
		if err := m.escapeMarkedKeys(ctx, system, current, statuses); err != nil {
			return err
		}
	}
	// The condition keeps a former leader from lowering a version that a finished upgrade has raised.
	entry := registry.LevelEntry(shardmap.OldestLevel)
	err = system.Change(ctx, entry.Key, func(was replica.Value) ([]byte, error) {
		if level, _ := strconv.Atoi(string(was.Data)); level >= shardmap.OldestLevel { // version 1 has no entry
			return nil, nil
		}
		return entry.Value, nil
	})
	if err != nil {
		return fmt.Errorf("store the cluster version: %w", err)
	}
	m.Logger.Info("the migration is complete", "cluster_version", shardmap.OldestLevel)
	return system.Publish(ctx)
}
