package admission

import (
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// A write stall of the state database holds Pebble's commit lock, so it stops the apply loops of all
// shards. Large writes are therefore refused shortly before a stall, and deletes only during one.

const (
	// SlowSublevels is how many sublevels of level 0 count as near a stall. Pebble itself would stall
	// much later, when reads have long been slow.
	SlowSublevels = 32
	// StallRetry is about the time in which a memtable is flushed.
	StallRetry = 200 * time.Millisecond
)

func (r *Replica) checkStall(effect Effect) error {
	var reason string
	switch {
	case r.node.logsFull.Load():
		reason = "the node's Raft logs have reached their size limit because its disk cannot keep up"
	case r.shard == shardmap.SystemShard:
		return nil
	case r.Quorum().Has(QuorumStalled):
		reason = "the databases of the shard's followers cannot keep up with the write load"
	case r.node.opts.Stalling(), effect >= Copies && r.node.NearStall():
		reason = "the node's databases cannot keep up with the write load"
	default:
		return nil
	}
	return r.refusal(kverr.Overloaded, StallRetry, reason+"; try again shortly")
}

// NearStall reports whether the state database is near a write stall or in one.
func (c *Controller) NearStall() bool {
	return c.StateNearStall() || c.opts.Stalling()
}

// StateNearStall reports whether the state database was near a write stall in the latest sample.
func (c *Controller) StateNearStall() bool { return c.stateNearStall.Load() }

// Observe takes a sample of the state database. Only one goroutine calls it.
func (c *Controller) Observe(state *pebble.Metrics) {
	level0 := &state.Levels[0]
	c.Flow.Observe(flow.Storage{
		At: c.opts.Mono(), Flushed: level0.TableBytesFlushed + level0.TableBytesIngested,
		Level0: uint64(level0.TablesSize), MemTables: state.MemTable.Size, Sublevels: int(level0.Sublevels),
	})
	near := nearStall(state, c.opts.MemTableBytes, c.StateNearStall())
	was := c.stateNearStall.Swap(near)
	if near == was {
		return
	}
	what := "the state database has caught up: accepting puts again"
	if near {
		what = "the state database is near a write stall because its disk cannot keep up: rejecting puts and declining entries"
	}
	c.opts.Logger.Warn(what, "memtable_bytes", state.MemTable.Size, "l0_sublevels", state.Levels[0].Sublevels)
}

// nearStall has hysteresis. A memtable counts with its whole capacity from the start, so more than
// three are three full ones and one that is being filled.
func nearStall(m *pebble.Metrics, memTableBytes uint64, was bool) bool {
	memory, layers := (statedb.StopMemTables-1)*memTableBytes, int32(SlowSublevels)
	if was {
		memory, layers = (statedb.StopMemTables-2)*memTableBytes, SlowSublevels*3/4
	}
	return m.MemTable.Size > memory || m.Levels[0].Sublevels >= layers
}

// ObserveLogs takes the size of the node's Raft logs. Far above their limit, all writes are refused.
func (c *Controller) ObserveLogs(bytes, limit int64) {
	full := bytes > limit+limit/2
	was := c.logsFull.Swap(full)
	if full != was {
		c.opts.Logger.Warn("Raft log size crossed the threshold for rejecting writes", "full", full, "bound_bytes", limit)
	}
}
