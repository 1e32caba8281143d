package replicas

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// openInterval is the time between two checks for closed shards, and the limit of each attempt to open one.
const openInterval = time.Second

// OpenRestored opens each shard that this node leads once its restore has ended. A shard thus needs nobody to
// reach it at that moment, and opens again if a recovery has lost the entry that opened it.
func (s *Service) OpenRestored(ctx context.Context) {
	again := time.NewTicker(openInterval)
	defer again.Stop()
	for {
		changed, m := s.o.Maps.Changed(), s.o.Maps.Map()
		due := slices.DeleteFunc(slices.Clone(s.o.Store.Groups()), func(g *group.Group) bool { return !mayOpen(g, m) })
		fanout.Each(fanout.AtOnce, due, func(_ int, g *group.Group) {
			attempt, cancel := context.WithTimeout(ctx, openInterval)
			defer cancel()
			if _, err := g.SwitchRestore(attempt, state.RestoreSwitch{Epoch: m.Epoch()}); err != nil {
				s.o.Logger.Debug("could not open a shard after its restore; retrying", "shard", g.Shard(), "error", err)
			}
		})
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again.C:
		}
	}
}

// mayOpen needs a map that is newer than the switch, because an older one may not have the mark yet (BK11).
func mayOpen(g *group.Group, m *shardmap.Map) bool {
	now := g.Applied().Current()
	return now.Restoring && g.Role().Serves() && m.Epoch() > now.NewestRestore && !restoring.Slots(m.Restoring()).Overlaps(now.Record.Arc)
}

// closedFromTheStart returns the switch with which a recreated shard begins. It closes nothing without a mark.
func closedFromTheStart(m *shardmap.Map) state.RestoreSwitch {
	if m.Restoring() == "" {
		return state.RestoreSwitch{}
	}
	return state.RestoreSwitch{Epoch: m.Epoch(), Closed: []state.ClosedSlots{{Slots: restoring.Slots(m.Restoring())}}}
}
