package watchhub

import (
	"maps"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

// watchAfterMerge merges two shards that have both used version 1, and replays their history from one
// position. It returns the transaction ID with which each key arrives.
func watchAfterMerge(t *testing.T, bar, foo *state.TxnMark, withSeams bool) (ids map[string]string, err error) {
	n := newTestNode(2, 1<<20)
	defer n.hub.Close()
	for i, c := range []state.Change{{Key: []byte("bar"), Txn: bar}, {Key: []byte("foo"), Txn: foo}} {
		c.Kind, c.Version = state.ChangePut, 1
		n.buffers[i].Append([]changes.Entry{changes.NewEntry([]state.Change{c}, nil)}, 1)
	}
	both := changes.Unite(n.buffers[0], n.buffers[1], 2, kverr.WrongShard)
	both.Slots, n.buffers = allSlots, []*changes.Buffer{both}
	if !withSeams {
		both.Seams = nil
	}
	s := n.hub.NewStream(Heartbeat, nil)
	defer s.Close()
	n.create(t, s, Request{Filter: Filter{Ranges: []Range{{}}}, Arcs: []Arc{{Slots: allSlots}}})
	for ids = make(map[string]string); len(ids) < 2; {
		batch, err := s.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range batch.Events {
			if e.Err != nil {
				return ids, e.Err
			}
			for _, c := range e.Set.GetChanges() {
				ids[string(c.Key)] = string(e.Set.TxnId)
			}
		}
	}
	return ids, nil
}

func TestWH5_AMergeMixesNoTransactions(t *testing.T) {
	mark := func(id byte) *state.TxnMark { return &state.TxnMark{Attempt: state.AttemptID{id}, Slots: 2} }
	idOf := func(m *state.TxnMark) string {
		if m == nil {
			return ""
		}
		return string(m.Attempt[:])
	}
	for _, marks := range [][2]*state.TxnMark{{mark(1), mark(2)}, {nil, mark(2)}, {mark(1), nil}, {mark(1), mark(1)}, {nil, nil}} {
		want := map[string]string{"bar": idOf(marks[0]), "foo": idOf(marks[1])}
		for _, withSeams := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				got, err := watchAfterMerge(t, marks[0], marks[1], withSeams)
				mustEnd := !withSeams && want["bar"] != want["foo"]
				if mustEnd && kverr.KindOf(err) != kverr.Compacted || !mustEnd && !maps.Equal(got, want) {
					t.Errorf("with seams: %t; got %x and %v for %x", withSeams, got, err, want)
				}
			})
		}
	}
}
