package backup_test

import (
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/collection"
)

func TestRequiredLimitsReadsPacksOnlyIfTheyMightNotFit(t *testing.T) {
	m, store := newMemory(2), newObjects()
	if err := m.Put(t.Context(), "key", make([]byte, 100), restores.Expiry{}); err != nil {
		t.Fatal(err)
	}
	past, exact := &backup.Past{Manifest: create(t, m, store).Manifest}, backup.Sizes{Key: 3, Value: 100}
	check := func(limits backup.Sizes, wantRead bool) {
		t.Helper()
		read := false
		got, err := restores.RequiredLimits(t.Context(), past, store, nil, restores.Selection{}, limits, collection.Rules5, func(int) { read = true })
		if err != nil || got != exact || read != wantRead {
			t.Errorf("with the limits %v: got %v, %v; read the packs: %t", limits, got, err, read)
		}
	}
	check(exact, false)
	check(backup.Sizes{Key: 2, Value: 100}, true)
	check(backup.Sizes{Key: 3, Value: 99}, true)
	for i := range past.Ranges { // as release 0.4.0 wrote them
		past.Ranges[i].Largest = backup.Sizes{}
	}
	check(backup.Sizes{Key: 3, Value: 99}, true)
}
