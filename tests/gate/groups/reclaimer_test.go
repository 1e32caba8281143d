package groups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestElementsAreReclaimedHoweverTheirKeyGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		const elements = 2500
		push := collection.NewCommand("rpush", make([][]byte, elements)...).Encode()
		for _, then := range []state.Op{
			{Kind: state.OpDelete, Key: []byte("deleted"), Condition: state.IfPresent},
			{Kind: state.OpExpire, Key: []byte("expired"), Expiry: state.ExpireAfter, TTL: 1},
			{Kind: state.OpPut, Key: []byte("overwritten")},
			{Kind: state.OpExpire, Key: []byte("kept")},
		} {
			for _, op := range []state.Op{{Kind: state.OpCollection, Key: then.Key, Value: push}, then} {
				if _, err := storetest.Do(g, op); err != nil {
					t.Fatal(err)
				}
			}
		}
		wantRecords := func(key string, want int) {
			t.Helper()
			slot, n := shardmap.SlotOf([]byte(key)), 0
			from, to := state.Span(shardmap.Arc{From: slot, To: slot + 1})
			if err := statedb.Read(g.Engine().State()).Scan(from, to, func(_, _ []byte) error { n++; return nil }); err != nil || n != want {
				t.Errorf("%s has %d records, want %d (%v)", key, n, want, err)
			}
		}
		time.Sleep(2 * time.Second)
		wantRecords("deleted", 0)
		wantRecords("expired", 0)
		time.Sleep(time.Minute) // until the audit
		wantRecords("overwritten", 1)
		wantRecords("kept", elements+3)
		c.Agree(2)
	})
}
