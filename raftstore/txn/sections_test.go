package txn

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// randomSection returns leaves that cannot fail.
func randomSection(rng *rand.Rand) []state.Op {
	leaves := randomTxn(rng).Then
	for i := range leaves {
		if leaves[i].Kind == state.OpPut {
			leaves[i].Value = []byte(strconv.Itoa(rng.IntN(1000)))
		}
	}
	return leaves
}

// history lists the writes of each slot as a watcher groups them, each with all changes of its transaction.
func history(w *world) map[shardmap.Slot][]string {
	type write struct {
		slot    shardmap.Slot
		version uint64
	}
	ids, changes := make(map[write]any), make(map[any][]string)
	var order []write
	for _, c := range w.changes {
		at := write{shardmap.SlotOf(c.Key), c.Version}
		id := any(at)
		if c.Txn != nil {
			id = c.Txn.Attempt
		}
		if ids[at] == nil {
			order = append(order, at)
		}
		ids[at], changes[id] = id, append(changes[id], fmt.Sprintf("%s %d %q %d", c.Key, c.Kind, c.Value, c.Expires))
	}
	bySlot := make(map[shardmap.Slot][]string)
	for _, at := range order {
		bySlot[at.slot] = append(bySlot[at.slot], fmt.Sprint(slices.Sorted(slices.Values(changes[ids[at]]))))
	}
	return bySlot
}

// checkVersions replays an answer against the changes, of which those from first on are its own.
func checkVersions(w *world, first int, leaves []state.Op, out Outcome) {
	if out.VersionsLost {
		return
	}
	current := make(map[string]uint64)
	for _, c := range w.changes[:first] {
		current[string(c.Key)] = c.Version
	}
	changed, named := make(map[string]bool), make(map[string]bool)
	for _, c := range w.changes[first:] {
		changed[fmt.Sprint(string(c.Key), "@", c.Version)] = true
	}
	for i, op := range leaves {
		leaf, key := &out.Detail.Leaves[i], string(op.Key)
		wrongRead := op.Kind == state.OpGet && leaf.Found && leaf.Value.Version != current[key]
		if wrongRead || leaf.Previous != nil && leaf.Previous.Version != current[key] {
			w.t.Errorf("leaf %d is answered with %+v, but found %s at version %d", i, leaf, key, current[key])
		}
		if op.Writes(leaf) {
			current[key], named[fmt.Sprint(key, "@", leaf.Value.Version)] = leaf.Value.Version, true
		}
	}
	if !maps.Equal(named, changed) {
		w.t.Errorf("the answer names the writes %v, want %v", named, changed)
	}
}

func TestTX12_SectionsActLikeConsecutiveTransactions(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				together, apart := newWorld(t, 1+int(seed%4)), newWorld(t, 1)
				together.parallel = true
				disturb(together, rand.New(rand.NewPCG(seed, 1)))
				for number := uint64(1); number <= 15; number++ {
					var leaves []state.Op
					for i := range 1 + rng.IntN(6) {
						section := randomSection(rng)
						_, err := apart.run(&state.Txn{Then: section}, 0)
						apart.must(err)
						section[0].NewVersion = i > 0 || rng.IntN(4) == 0
						leaves = append(leaves, section...)
					}
					txn := &state.Txn{Then: leaves}
					if rng.IntN(4) == 0 {
						txn = &state.Txn{Compares: []state.Compare{{Kind: state.ComparePresent, Key: []byte("absent")}}, Then: leaves[:1], Else: leaves}
					}
					first := len(together.changes)
					checkVersions(together, first, leaves, runUntilAnswered(together, txn, number))
				}
				checkMarks(together)
				got := history(together)
				for slot, want := range history(apart) {
					if !slices.Equal(got[slot], want) {
						t.Fatalf("slot %d has the writes\n%v, want\n%v", slot, got[slot], want)
					}
				}
			})
		})
	}
}
