package groups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func TestWritesThatArriveDuringASyncShareAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.Lower, 1), storetest.Record(3, storetest.Upper, 1))
		n, syncing, g := c.Nodes[storetest.NodeID(1)], c.Leader(2), c.Leader(3)
		const pause = time.Millisecond
		propose := func(g *group.Group) *replica.Write {
			w := &replica.Write{
				Ops:      []state.Op{{Kind: state.OpPut, Key: []byte(storetest.KeyIn(g.Record().Arc))}},
				Deadline: time.Now().Add(time.Second), Timeline: replica.Timeline{Start: time.Now()},
				Done: func(_ []state.Result, _ uint64, err error) {
					if err != nil {
						t.Error(err)
					}
				},
			}
			g.Propose(w)
			time.Sleep(pause)
			return w
		}
		before := g.Role().Raft().LastIndex()
		n.Sync.Begin()
		propose(syncing)
		writes := []*replica.Write{propose(g), propose(g), propose(g)}
		n.Sync.End()
		synctest.Wait()

		if entries := g.Role().Raft().LastIndex() - before; entries != 1 {
			t.Errorf("the writes took %d entries", entries)
		}
		for i, w := range writes {
			waited := time.Duration(len(writes)-i) * pause
			if line := w.Timeline; (line.Synced - line.Begun).Round(pause) != waited {
				t.Errorf("write %d waited %s for the disk, but its timeline is %+v", i, waited, line)
			}
		}
	})
}
