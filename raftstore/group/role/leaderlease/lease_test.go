package leaderlease

import (
	"testing"

	"github.com/ringfort/ringfort/raftstore/state"
)

func TestLL2_OnlyTheLatestSwitchEnablesTheLease(t *testing.T) {
	l := New()
	l.Extend(0)
	expect := func(want bool, when string) {
		t.Helper()
		if valid, _ := l.Check(0); valid != want {
			t.Fatalf("%s: valid is %t", when, valid)
		}
	}
	turnOn := func(id uint64) {
		t.Helper()
		expect(false, "before the switch")
		if on, propose := l.NextSwitch(id, true, nil); !on || !propose {
			t.Fatalf("switch %d was not proposed", id)
		}
		expect(false, "with the switch in flight")
	}
	turnOn(1)
	l.Suspend()()
	l.SwitchApplied(1)
	turnOn(2)
	l.Suspend()()
	turnOn(3)
	l.SwitchApplied(2)
	expect(false, "after an outdated switch")
	l.SwitchApplied(3)
	expect(true, "after the latest switch")
}

func TestLL5_EveryWriteOfAKeyIsInFlightUntilItIsApplied(t *testing.T) {
	keys := [][]byte{[]byte("other"), []byte("key")}
	put := []state.Op{{Kind: state.OpPut, Key: keys[1]}}
	for _, tracked := range []bool{false, true} {
		for _, op := range []state.Op{
			put[0], {Kind: state.OpSweep, Key: keys[1]}, {Kind: state.OpStep},
			{Kind: state.OpTxn, Txn: &state.Txn{Then: put}}, {Kind: state.OpTxn, Txn: &state.Txn{Else: put}},
			{Kind: state.OpTxn, Txn: &state.Txn{Compares: []state.Compare{{Key: keys[1]}}}},
			{Kind: state.OpTxn, Txn: &state.Txn{Then: []state.Op{{Kind: state.OpGet, Key: keys[1]}}}},
		} {
			var w Writes
			w.trackKeys(tracked)
			w.Proposed(2, []state.Op{op})
			w.trackKeys(true)
			for _, applied := range []uint64{1, 2} {
				if w.Applied(applied); w.InFlight(keys) != (applied < 2) {
					t.Errorf("kind %d, tracked %t: wrong after entry %d", op.Kind, tracked, applied)
				}
			}
		}
	}
}
