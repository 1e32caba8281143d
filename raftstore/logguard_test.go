package raftstore

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestL8_ADeposedLeaderCannotProveLostWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lost := newTestCluster(t, 1), errors.New("lost writes")
		n := c.nodes[nodeID(1)]
		n.crash()
		n.opts = func(o *Options) { o.Events.LostWrites = func(string) error { return lost } }
		n.start()
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		guard, term, missing := &logGuard{group: g}, g.raft.CurrentTerm(), g.raft.LastIndex()+100
		if err := guard.CheckAcknowledged(term-1, missing); err != nil {
			t.Errorf("the leader of an earlier term: %v", err)
		}
		if err := guard.CheckAcknowledged(term, missing); !errors.Is(err, lost) {
			t.Errorf("the leader of this term: %v", err)
		}
	})
}
