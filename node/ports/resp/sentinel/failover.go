package sentinel

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// pushTimeout is how long a silent peer delays a change. It learns of the change in its own checks.
const pushTimeout = 300 * time.Millisecond

func nodeOf(master *peerv1.SentinelMaster) shardmap.NodeID { return shardmap.NodeID(master.GetNode()) }

// Resign moves the names of this node, which is about to stop, to other nodes.
func (m *Monitor) Resign(ctx context.Context) {
	if m.Active() {
		m.move(ctx, "the master is stopping", func(_ int, master shardmap.NodeID) bool { return master == m.opts.Self })
	}
}

// FailOver moves a name and the others of its group to another node. It reports whether there was one.
func (m *Monitor) FailOver(ctx context.Context, name string) bool {
	return m.move(ctx, "SENTINEL FAILOVER", func(group int, _ shardmap.NodeID) bool { return group == groupOf(name) })
}

func (m *Monitor) move(ctx context.Context, cause string, selected func(group int, master shardmap.NodeID) bool) bool {
	v := m.look(ctx)
	return v.mayDecide() && m.replace(ctx, v, cause, func(group int, old *peerv1.SentinelMaster) shardmap.NodeID {
		if !selected(group, nodeOf(old)) {
			return ""
		}
		return v.choose(group, nodeOf(old))
	})
}

// replace changes the master of each group for which successor names a node, and reports whether there
// was any.
func (m *Monitor) replace(ctx context.Context, v view, cause string, successor func(group int, old *peerv1.SentinelMaster) shardmap.NodeID) bool {
	var chosen []*peerv1.SentinelMaster
	for group, old := range m.table() {
		if next := successor(group, old); next != "" {
			chosen = append(chosen, &peerv1.SentinelMaster{
				Group: uint32(group), Epoch: old.GetEpoch() + 1, ChosenUs: m.opts.Clock.WallMicros(),
				Node: string(next), Address: v.Reports[next].RedisAddress,
			})
		}
	}
	if len(chosen) == 0 || ctx.Err() != nil {
		return false
	}
	m.opts.Logger.Info("choosing masters for Redis Sentinel clients", "cause", cause, "groups", len(chosen))
	m.share(ctx, v, chosen)
	return true
}

// share tells the peers of new masters before this node adopts them, since a peer may know of a decision
// that supersedes them.
func (m *Monitor) share(ctx context.Context, v view, chosen []*peerv1.SentinelMaster) {
	states := []*peerv1.SentinelState{{Masters: chosen}}
	for _, report := range m.exchange(ctx, v.peers(), chosen, pushTimeout) {
		states = append(states, report.GetSentinel())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mergeLocked(states...)
}
