package groups

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func TestL8_ADeposedLeaderCannotProveLostWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lost := storetest.NewCluster(t, 1), errors.New("lost writes")
		n := c.Nodes[storetest.NodeID(1)]
		n.Crash()
		n.Tune = func(o *raftstore.Options) { o.Events.LostWrites = func(string) error { return lost } }
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		guard, term, missing := g.NewLogGuard(), g.Role().Raft().CurrentTerm(), g.Role().Raft().LastIndex()+100
		if err := guard.CheckAcknowledged(term-1, missing); err != nil {
			t.Errorf("the leader of an earlier term: %v", err)
		}
		if err := guard.CheckAcknowledged(term, missing); !errors.Is(err, lost) {
			t.Errorf("the leader of this term: %v", err)
		}
	})
}
