package membership

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/peers"
)

// firstEntriesRetry is how soon a leader of the system shard tries again to write the
// first entries. It matters only until there is a map.
const firstEntriesRetry = 20 * time.Millisecond

// WriteFirstEntries writes the first entries of the system shard if this node leads it
// and the cluster is not formed yet. It returns when there is a map: then some node has
// written them. Every node runs it, so a leader that dies half way does no harm.
func (a *Agent) WriteFirstEntries(ctx context.Context) {
	for a.o.Maps.Map() == nil {
		changed, mapChanged := a.o.Changed.Next(), a.o.Maps.Changed()
		var again <-chan time.Time
		if a.o.Dir.ClusterID() != "" && a.o.Dir.Plan() != nil {
			if err := a.writeFirstEntriesOnce(ctx); err != nil {
				a.o.Logger.Warn("could not write the cluster's initial metadata; retrying", "error", err)
			}
			again = time.After(firstEntriesRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-mapChanged:
		case <-again:
		}
	}
}

// RestoreFirstEntries follows a recovery of the system shard from this node's replica, which may have
// missed even the first entries. The recovery cannot be repeated, so this outlives the operator's request.
func (a *Agent) RestoreFirstEntries(ctx context.Context) error {
	if a.o.Dir.Plan() == nil { // the node joined later, and its replica began with a snapshot
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), peers.ChangeTimeout)
	defer cancel()
	return a.writeFirstEntriesOnce(ctx)
}

func (a *Agent) writeFirstEntriesOnce(ctx context.Context) error {
	system, ok := a.o.Catalog()
	if !ok || !system.Leads() {
		return nil
	}
	// Linearizable: a former leader's entries may be committed and not yet seen.
	formed, err := system.Has(ctx, registry.ClusterKey())
	if err != nil || formed {
		return err
	}
	entries, err := registry.FirstEntries(a.o.Dir.Plan())
	if err != nil {
		return err
	}
	if err := system.Write(ctx, entries); err != nil {
		return err
	}
	a.o.Logger.Info("cluster formed", "cluster", a.o.Dir.ClusterID(), "shards", a.o.Dir.Plan().GetShards())
	return nil
}
