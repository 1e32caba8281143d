package backup_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/collection"
)

// joinedLists has the elements of each list as one string, as the target joining does.
type joinedLists map[string]string

func patchAdding(element string, replace bool) []byte {
	patch := collection.Patch{Type: collection.List, Replace: replace, Elements: []collection.Element{{Name: collection.ListName(0), Value: []byte(element)}}}
	return patch.Encode()
}

// shuffle permutes some lists of a slot under one version. It also extends, creates and deletes them.
func (l joinedLists) shuffle(rng *rand.Rand, version uint64) client.Changes {
	ch, before, slot := client.Changes{Version: version}, maps.Clone(l), rng.IntN(3)
	names := rng.Perm(4)[:1+rng.IntN(3)]
	for i, j := range rng.Perm(len(names)) {
		key, source := fmt.Sprintf("%d{%d}", names[i], slot), fmt.Sprintf("%d{%d}", names[j], slot)
		element := fmt.Sprintf(" %d.%d", version, i)
		e := client.Event{Type: client.EventCollection, Key: key, Value: patchAdding(element, before[source] == "")}
		l[key] = before[source] + element
		if rng.IntN(6) == 0 {
			e = client.Event{Type: client.EventDelete, Key: key}
			delete(l, key)
		} else if source != key && before[source] != "" {
			e.Value = collection.WithRename([]byte(source), e.Value)
		}
		ch.Events = append(ch.Events, e)
	}
	return ch
}

func TestBK3_RenamedCollectionsAreRestoredUnderTheirFinalNames(t *testing.T) {
	const backedUp, last = 10, 40
	tape := newTape(t)
	for seed := range uint64(20) {
		rng, lists := rand.New(rand.NewPCG(seed, 0)), make(joinedLists)
		var log []client.Changes
		var states []joinedLists
		for version := range uint64(last + 1) {
			log = append(log, lists.shuffle(rng, version))
			states = append(states, maps.Clone(lists))
		}
		pages := make(map[string]*adminv1.CutRecord)
		for key, elements := range states[backedUp] {
			pages[key] = &adminv1.CutRecord{Key: []byte(key), Version: 1, Page: true, Value: patchAdding(elements, true)}
		}
		tape.store = newObjects()
		tape.backUp(pages, [quarters]uint64{backedUp, backedUp, backedUp, backedUp})
		tape.follow([quarters]uint64{1, 1, 1, 1}).segment(log[2:]...) // the backup already has the first renames

		at := backedUp + rng.IntN(last-backedUp+1)
		only := restores.Selection{Prefix: []byte([]string{"", "1"}[seed%2])}
		want, got := newMemory(1), joining{newMemory(1)}
		for key, elements := range states[at] {
			if len(only.Prefix) == 0 || key[0] == only.Prefix[0] {
				tape.must(want.Put(t.Context(), key, []byte(elements), restores.Expiry{}))
			}
		}
		o := restores.RestoreOptions{Only: only, IndexBytes: []int{0, 6000}[seed/2%2]}
		_, err := restores.Restore(t.Context(), tape.past(time.UnixMicro(int64(at))), tape.store, nil, got, o)
		tape.must(err)
		if same(t, got.memory, want); t.Failed() {
			t.Fatalf("seed %d, at version %d", seed, at)
		}
	}
}
