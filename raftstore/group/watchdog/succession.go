package watchdog

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Succeed has the shards that a node leads elect another leader now, instead of after the
// election timeout. Call it when the node's machine refuses connections: its process has ended.
// While that node still has a stream to this one, nothing happens.
//
// One replica after the other stands for election, beginning at another place for each shard, so
// that they do not split the votes and none gets all leaderships.
func (w *Watchdog) Succeed(node shardmap.NodeID) {
	select {
	case w.ended <- node:
	default: // connections are refused again and again
	}
}

// RunSuccession is the goroutine that does what Succeed says, once for each end of a node: who
// stood again would depose whom the others have just elected.
func (w *Watchdog) RunSuccession() {
	done := make(map[shardmap.NodeID]time.Time)
	for {
		select {
		case <-w.engine.Stopping():
			return
		case node := <-w.ended:
			if w.opts.Network.Hears(node) {
				continue // its streams may be about to end: the next refusal tells
			}
			if time.Since(done[node]) > 2*w.opts.Election.Timeout() {
				w.succeed(node)
			}
			done[node] = time.Now()
		}
	}
}

func (w *Watchdog) succeed(node shardmap.NodeID) {
	orphaned := slices.DeleteFunc(slices.Clone(w.opts.Groups()), func(g *group.Group) bool { return !g.Role().Orphaned(node) })
	for turn := 0; len(orphaned) > 0 && !w.engine.IsStopping(); turn++ {
		orphaned = slices.DeleteFunc(orphaned, func(g *group.Group) bool {
			place, last := g.Role().InLine(node)
			if candidate, ok := g.Role().Transport().Backs(); ok && candidate != node {
				return turn > last // standing now would spoil that election, unless the vote is refused
			}
			if 0 <= place && place <= turn {
				g.Role().Transport().Succeed()
			}
			return place <= turn
		})
		if len(orphaned) > 0 {
			_ = w.engine.Pause(orphaned[0].Role().Turn()) // it never fails
		}
		orphaned = slices.DeleteFunc(orphaned, func(g *group.Group) bool { return !g.Role().Orphaned(node) })
	}
}
