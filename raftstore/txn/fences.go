package txn

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// fences has the last fence that this node has seen for each slot. An attempt must read it before it
// takes any lock (TX7). A stale value costs one fallback, from which the node learns the current one.
type fences [shardmap.Slots]atomic.Uint64

func (f *fences) of(slot shardmap.Slot) uint64 { return f[slot].Load() }

// learn takes the result of a step that was routed by slot.
func (f *fences) learn(slot shardmap.Slot, step *state.StepResult) {
	if f.of(slot) == step.Fence {
		return
	}
	for s := step.Arc.From; s < step.Arc.To; s++ {
		f[s].Store(step.Fence)
	}
}
