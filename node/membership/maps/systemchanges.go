package maps

import (
	"context"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// FollowSystemShard reads again whatever the applied writes may have changed. Events and counters
// change nothing.
func (s *Syncer) FollowSystemShard(ctx context.Context, local func(shardmap.ShardID) (*group.Group, bool), loadVerifications func(registry.Scan) error) {
	var changes systemChanges
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.o.Maps.applied:
		}
		g, ok := local(shardmap.SystemShard)
		if !ok {
			changes = systemChanges{}
			continue
		}
		concern := changes.take(g)
		if concern&registry.ConcernsMap != 0 && !s.readMap(g.ScanLocal) {
			changes = systemChanges{}
		}
		if concern&registry.ConcernsVerifications != 0 {
			if err := loadVerifications(g.ScanLocal); err != nil {
				s.o.Logger.Error("could not read the results of replica verifications", "error", err)
				changes = systemChanges{}
			}
		}
	}
}

// readMap offers the map and the access table of the local replica. It reports whether the node then
// holds that map or a newer one.
func (s *Syncer) readMap(scan registry.Scan) bool {
	var rights peerv1.VersionedAccess
	m, err := registry.Build(registry.NoteAccess(scan, &rights))
	if err != nil {
		s.o.Logger.Error("could not build a shard map from the system shard", "error", err)
	}
	if m == nil {
		return false
	}
	s.o.Logger.Debug("read the shard map from the system shard", "epoch", m.Epoch())
	s.o.Maps.Offer(m)
	s.o.Access.Offer(&rights)
	return s.o.Maps.Map().Epoch() >= m.Epoch()
}

// systemChanges is a position in the changes of the system shard. The zero value has none.
type systemChanges struct {
	group *group.Group
	tail  *group.Watch
}

// take returns what the changes since the last call concern. That is everything if they are not all
// known, as after a snapshot or with another replica.
func (c *systemChanges) take(g *group.Group) (concern registry.Concern) {
	const batchBytes = 1 << 20
	for c.group == g && c.tail != nil {
		entries, err := c.tail.Take(batchBytes)
		if err != nil {
			break
		}
		if len(entries) == 0 {
			return concern
		}
		for _, entry := range entries {
			for _, change := range entry {
				concern |= registry.ConcernOf(change.Key)
			}
		}
	}
	c.group = g
	c.tail, _ = g.Tail() // without one, the next call reports everything again
	return registry.ConcernsAll
}
