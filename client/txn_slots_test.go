package client

import (
	"errors"
	"strings"
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// The slots of these keys are 3300, 7365 and 15495.
const lowKey, middleKey, highKey = "b", "c", "a"

// lastTxn makes a world's only node answer transactions with a script, and returns where it keeps the
// last one.
func lastTxn(w *world, answer func(op *kvv1.Operation) *kvv1.Answer) *kvv1.Operation {
	last := new(kvv1.Operation)
	w.nodes[0].script(func(_ *fakeSession, op *kvv1.Operation) *kvv1.Answer {
		if op.GetTxn() == nil {
			return success(op)
		}
		last.Key, last.Shard, last.Txn = op.GetKey(), op.GetShard(), op.GetTxn()
		a := answer(op)
		a.Id = op.GetId()
		return a
	})
	return last
}

func TestCrossSlotGoesToTheLowestSlotAndLearnsAVersionPerRange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const border = shardmap.Slots / 2
		w := newWorld(t, 1)
		w.setMap(2, w.record(2, 0, border, 2), w.record(3, border, shardmap.Slots, 2))
		sent := lastTxn(w, func(*kvv1.Operation) *kvv1.Answer {
			return &kvv1.Answer{
				VersionsLost: true, Leaves: []*kvv1.LeafAnswer{{}, {Version: 900}},
				Versions: []*kvv1.ArcVersion{
					{Arc: &kvv1.Arc{To: border}, Version: 900}, {Arc: &kvv1.Arc{From: border, To: shardmap.Slots}, Version: 20},
				},
			}
		})
		c, ctx, s := w.open("n1:7400", WithCache(1<<20)), t.Context(), NewSession()
		if _, err := c.GetMany(ctx, []string{lowKey, middleKey, highKey}); err != nil {
			t.Fatal(err)
		}
		r, err := c.Txn().Then(OpPut(highKey, nil), OpDelete(lowKey)).Commit(ctx, CrossSlot(), WithSession(s))
		if err != nil || !r.VersionsLost || r.Version != 0 || r.Results[0].Version != 0 || r.Results[1].Version != 900 {
			t.Fatalf("%+v, %v", r, err)
		}
		if string(sent.Key) != lowKey || sent.Shard != 2 || !sent.Txn.GetCrossSlot() {
			t.Errorf("sent %v", sent)
		}
		if low, high := s.at(slotOf(middleKey)), s.at(slotOf(highKey)); low != 900 || high != 20 {
			t.Errorf("the session has the versions %d and %d", low, high)
		}
		for key, cached := range map[string]bool{lowKey: false, middleKey: true, highKey: false} {
			if item, err := c.Get(ctx, key, Any()); err != nil || (item.Served.By == ServedByCache) != cached {
				t.Errorf("%s was served by %v, %v", key, item.Served.By, err)
			}
		}
	})
}

func TestCrossSlotInOneSlotIsAnOrdinaryTransaction(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 1)
		sent := lastTxn(w, func(*kvv1.Operation) *kvv1.Answer {
			return &kvv1.Answer{Version: 9, Leaves: []*kvv1.LeafAnswer{{}, {Found: true, Version: 5}, {}, {Found: true}}}
		})
		r, err := w.open("n1:7400").Txn().Then(OpPut("{t}a", nil), OpGet("{t}b"), OpPersist("{t}c"), OpPersist("{t}b")).Commit(t.Context(), CrossSlot())
		if err != nil || r.Version != 9 || sent.Txn.GetCrossSlot() {
			t.Fatalf("%+v, %v; sent %v", r, err, sent)
		}
		for i, want := range []uint64{9, 5, 0, 9} {
			if got := r.Results[i].Version; got != want {
				t.Errorf("operation %d has version %d, want %d", i+1, got, want)
			}
		}
	})
}

func TestCrossSlotMustBePassedToCommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := newWorld(t, 1).open("n1:7400"), t.Context()
		if _, err := c.Batch(ctx, OpDelete(lowKey), OpDelete(highKey)); !errors.Is(err, ErrCrossSlot) || !strings.Contains(err.Error(), "CrossSlot option") {
			t.Errorf("without the option: %v", err)
		}
		if _, err := c.Batch(ctx, OpDelete(lowKey, CrossSlot())); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "pass it to Commit") {
			t.Errorf("on an operation: %v", err)
		}
		if _, err := c.Put(ctx, lowKey, nil, CrossSlot()); !errors.Is(err, ErrInvalid) {
			t.Errorf("on a put: %v", err)
		}
	})
}
