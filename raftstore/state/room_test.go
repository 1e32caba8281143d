package state

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// smallTable has room for this many results in a small shard.
const smallTable = 10

var smallTableLimits = limits{records: smallTable, recordsPerClient: 1000, clients: 1000, sweep: 1000}

// admitted returns how many of more than enough operations a shard applies. It loads the shard first, so
// the result cannot depend on what a replica has in memory.
func admitted(t *testing.T, s store, from shardmap.Slot, e Entry, attempts int, op func(i int) Op) (n int) {
	t.Helper()
	const perEntry = 1024
	m, _, err := load(s, from, smallTableLimits)
	if err != nil {
		t.Fatal(err)
	}
	m.deadlines.complete = true // no key has a TTL, and a seek in this store takes linear time
	for first := 0; first < attempts; first += perEntry {
		e.Ops = nil
		for i := first; i < min(attempts, first+perEntry); i++ {
			e.Ops = append(e.Ops, op(i))
		}
		for _, result := range apply(t, m, s, e) {
			if result.Verdict == Applied {
				n++
			}
		}
	}
	return n
}

// numbered makes the writes of one client, whose results stay for 1,000 µs.
func numbered(key string, client byte, now uint64) func(int) Op {
	return func(i int) Op {
		return put(key, "v", RequestID{Client: ClientID{client}, Number: uint64(i + 1), NotAfter: now + 1000})
	}
}

// The slot of this hash tag is 0.
const lowTag = "{3560}"

func TestTheRoomOfTablesFollowsTheSlots(t *testing.T) {
	for _, tc := range []struct {
		rules Rules
		slots shardmap.Slot
		times int
	}{
		{Rules7, shardmap.Slots, 1},
		{Rules9, shardmap.Slots, 6},
		{Rules9, shardmap.Slots / 2, 3},
		{Rules9, shardmap.Slots / 8, 1},
	} {
		rec := fullRecord()
		rec.Arc.To = tc.slots
		e := Entry{ShardTime: 1000, Rules: tc.rules}
		if got := admitted(t, createdStore(t, rec), 0, e, 100, numbered(lowTag, 1, 1000)); got != tc.times*smallTable {
			t.Errorf("%+v: %d results fit", tc, got)
		}
		const fit = MaxEphemeralKeyBytes / MaxKeyBytes
		got := admitted(t, createdStore(t, rec), 0, e, tc.times*fit+1, func(i int) Op {
			return ephemeralPut(fmt.Sprintf("%s%0*d", lowTag, MaxKeyBytes-len(lowTag), i), &KeyOwner{})
		})
		if got != tc.times*fit {
			t.Errorf("%+v: %d ephemeral keys fit", tc, got)
		}
	}
}

// Each part inherits more results than its own room allows.
func TestASplitLeavesRoomForResults(t *testing.T) {
	const at, inherited = shardmap.Slots / 2, 4 * smallTable
	s := createdStore(t, fullRecord())
	admitted(t, s, 0, Entry{ShardTime: 1000, Rules: Rules9}, inherited, numbered(lowTag, 1, 1000))
	m, _, err := load(s, 0, smallTableLimits)
	if err != nil {
		t.Fatal(err)
	}
	index, term := m.Applied()
	if split := splitOf(m.Record(), at, term); !applySplit(t, m, s, index+1, &split, term) {
		t.Fatal("the shard was not split")
	}
	for from, key := range map[shardmap.Slot]string{0: lowTag, at: "a"} {
		if got := admitted(t, s, from, Entry{ShardTime: 1500, Rules: Rules9}, 5, numbered(key, 2, 1500)); got != 5 {
			t.Errorf("from slot %d: %d of 5 results fit after the split", from, got)
		}
		if got := admitted(t, s, from, Entry{ShardTime: 2100, Rules: Rules9}, 100, numbered(key, 3, 2100)); got != 3*smallTable-5 {
			t.Errorf("from slot %d: %d more results fit once the inherited ones have expired", from, got)
		}
	}
}
