package mirror

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/client"
)

func contents(s Snapshot) map[string]string {
	all := make(map[string]string)
	for item := range s.All() {
		all[item.Key] = string(item.Value)
	}
	return all
}

// replay applies changes to a copy, and fails unless they are ordered, needed and start from the copy.
func replay(t *testing.T, local map[string]string, changes []Change) {
	t.Helper()
	for i, c := range changes {
		old, had := local[c.Key]
		if had != (c.Old != nil) || had && old != string(c.Old.Value) || i > 0 && changes[i-1].Key >= c.Key {
			t.Fatalf("change %d, of %q, is out of order or does not start from %q (present: %t)", i, c.Key, old, had)
		}
		if c.New == nil {
			delete(local, c.Key)
		} else {
			local[c.Key] = string(c.New.Value)
		}
	}
}

func TestSnapshotsAgainstPlainMaps(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	key := func() string { return fmt.Sprint("k", rng.IntN(60)) }
	snapshots, models := []Snapshot{{}}, []map[string]string{{}}
	for i := range 1000 {
		s, model := snapshots[i], maps.Clone(models[i])
		if k := key(); rng.IntN(3) == 0 {
			s.delete(k)
			delete(model, k)
		} else {
			model[k] = fmt.Sprint(i)
			s.put(client.Item{Key: k, Value: []byte(model[k])})
		}
		snapshots, models = append(snapshots, s), append(models, model)
	}
	for i, s := range snapshots { // only now, to show that later updates have left them alone
		model, from, to := models[i], key(), key()
		var size int64
		var got, want []string
		for _, k := range slices.Sorted(maps.Keys(model)) {
			size += int64(len(k)+len(model[k])) + itemOverhead
			if k >= from && k < to {
				want = append(want, k)
			}
		}
		for item := range s.Range(from, to) {
			got = append(got, item.Key)
		}
		if !slices.Equal(got, want) || s.Len() != len(model) || s.bytes != size {
			t.Fatalf("snapshot %d: %d keys, %d bytes, range %q; want %d, %d, %q", i, s.Len(), s.bytes, got, len(model), size, want)
		}
		if item, ok := s.Get(from); string(item.Value) != model[from] || ok != (model[from] != "") {
			t.Fatalf("snapshot %d: Get(%q) = %q, %t; want %q", i, from, item.Value, ok, model[from])
		}
		other := rng.IntN(len(snapshots))
		local := maps.Clone(models[other])
		if replay(t, local, s.changesSince(snapshots[other])); !maps.Equal(local, model) {
			t.Fatalf("the changes from snapshot %d to %d give %v, want %v", other, i, local, model)
		}
		for range s.All() {
			break // the runtime panics if the iterator continues
		}
	}
}

func TestTheCostOfADiffDependsOnTheChanges(t *testing.T) {
	var before Snapshot
	for i := range 20_000 {
		before.put(client.Item{Key: fmt.Sprintf("k%05d", i)})
	}
	after := before
	after.delete(before.root.item.Key)
	after.put(client.Item{Key: "k10000x"})
	visited := 0
	diff(before.root, after.root, func(_, _ *client.Item) { visited++ })
	if changes := after.changesSince(before); len(changes) != 2 || visited > 500 {
		t.Errorf("found %d changes by visiting %d keys, want 2 and at most 500", len(changes), visited)
	}
}
