package engine

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// maxTurn is how long a slow command keeps its turn. Those behind it would soon be refused.
const maxTurn = executor.Timeout - groupTimeout

// turn is the time for which a group keeps the rest of its queue waiting. Queues only avoid conflicts, so a
// group may continue after its turn has ended (GC7). A nil turn belongs to no queue.
type turn struct {
	passOn func()
	ended  atomic.Bool

	putBack func([]*job) // takes declined jobs, which the group must not use afterward
}

func (t *turn) end() {
	if t != nil && t.ended.CompareAndSwap(false, true) {
		t.passOn()
	}
}

func (t *turn) hasEnded() bool { return t != nil && t.ended.Load() }

func (t *turn) await(work func()) {
	defer time.AfterFunc(groupTimeout, t.end).Stop()
	work()
}

// waiting is the executor.WaitFunc for the reads of a command that runs alone. Its turn ends when a shard keeps
// it waiting, and at once if that shard has just kept another read waiting.
func (g *group) waiting(shard shardmap.ShardID) (done func(served bool)) {
	suspected := g.stalled.HasAny(shard)
	if suspected {
		g.turn.end()
	}
	timer := time.AfterFunc(groupTimeout, func() {
		g.stalled.Add(shard, suspicionTime)
		g.turn.end()
	})
	return func(served bool) {
		late := !timer.Stop()
		if served && (suspected || late) {
			g.stalled.Remove(shard)
		}
	}
}
