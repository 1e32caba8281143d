package sim

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	workersPerClient = 3
	probes           = 3
	callTimeout      = 3 * time.Second
)

// think is how long workers rest between their calls.
var think = workload.Span{Least: 5 * time.Millisecond, Most: 120 * time.Millisecond}

// registers is the workload that every scenario has. Probes read and write its keys too.
type registers struct {
	*workload.World
	*workload.Registers
	history history.Recorder
}

func newRegisters(p Plan, shardOf func(key string) shardmap.ShardID) *registers {
	start := time.Now()
	w := &registers{Registers: workload.NewRegisters("key", p.Clients*workersPerClient)}
	w.World = &workload.World{
		Now: func() time.Duration { return time.Since(start) }, Record: w.history.Add, ShardOf: shardOf,
		Seed: p.Seed, Timeout: callTimeout, Think: think,
	}
	return w
}

// keyIn is a fresh key of the replica's shard that no worker uses.
func (w *registers) keyIn(g *group.Group) string {
	arc := g.Record().Arc
	for {
		if key := w.Keys.Fresh(); arc.Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}
