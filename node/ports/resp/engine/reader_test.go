package engine

import (
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/command"
)

func TestLR3_NoReadIsOlderThanAnEarlierOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		r, m, op := reader{Engine: w.engine}, w.engine.executor.Map(), command.Load([]byte("k"))
		for _, version := range []uint64{10, 30, 20} {
			r.noteBaselines(m, []*kvv1.Operation{op}, []*kvv1.Answer{{ShardVersion: version, ShardTimeUs: 100}})
		}
		for version, want := range map[uint64]bool{29: false, 30: true} {
			if got := r.baselines[shardOf(m, op.Key)].adopt(&kvv1.Answer{ShardVersion: version}); got != want {
				t.Errorf("after an answer at version 30, a replica at %d is usable: %t", version, got)
			}
		}
	})
}
