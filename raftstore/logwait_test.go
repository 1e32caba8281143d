package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
)

func TestWritesThatArriveDuringASyncShareAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, lower, 1), record(3, upper, 1))
		n, syncing, g := c.nodes[nodeID(1)], c.leader(2), c.leader(3)
		const pause = time.Millisecond
		propose := func(g *Group) *replica.Write {
			w := &replica.Write{
				Ops:      []state.Op{{Kind: state.OpPut, Key: []byte(keyIn(g.Record().Arc))}},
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
		before := g.raft.LastIndex()
		n.sync.Begin()
		propose(syncing)
		writes := []*replica.Write{propose(g), propose(g), propose(g)}
		n.sync.End()
		synctest.Wait()

		if entries := g.raft.LastIndex() - before; entries != 1 {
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
