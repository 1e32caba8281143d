package node

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/node/registry"
)

// firstEntriesRetry is how soon a leader of the system shard tries again to write the
// first entries. It matters only until there is a map.
const firstEntriesRetry = 20 * time.Millisecond

// writeFirstEntries writes the first entries of the system shard if this node leads it
// and the cluster is not formed yet. It returns when there is a map: then some node has
// written them. Every node runs it, so a leader that dies half way does no harm.
func (n *Node) writeFirstEntries(ctx context.Context) {
	for n.maps.Map() == nil {
		changed, mapChanged := n.changed.next(), n.maps.changed.next()
		var again <-chan time.Time
		if n.clusterID() != "" && n.dir.Plan() != nil {
			if err := n.writeFirstEntriesOnce(ctx); err != nil {
				n.log.Warn("could not write the cluster's initial metadata; retrying", "error", err)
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

// restoreFirstEntries follows a recovery of the system shard from this node's replica, which may have
// missed even the first entries. The recovery cannot be repeated, so this outlives the operator's request.
func (n *Node) restoreFirstEntries(ctx context.Context) error {
	if n.dir.Plan() == nil { // the node joined later, and its replica began with a snapshot
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeTimeout)
	defer cancel()
	return n.writeFirstEntriesOnce(ctx)
}

func (n *Node) writeFirstEntriesOnce(ctx context.Context) error {
	system, ok := n.systemShard()
	if !ok || !system.Leads() {
		return nil
	}
	// Linearizable: a former leader's entries may be committed and not yet seen.
	formed, err := system.Has(ctx, registry.ClusterKey())
	if err != nil || formed {
		return err
	}
	entries, err := registry.FirstEntries(n.dir.Plan())
	if err != nil {
		return err
	}
	if err := system.Write(ctx, entries); err != nil {
		return err
	}
	n.log.Info("cluster formed", "cluster", n.clusterID(), "shards", n.dir.Plan().GetShards())
	return nil
}
