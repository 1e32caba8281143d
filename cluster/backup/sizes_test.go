package backup

import (
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
)

func TestRequiredLimitsReadsPacksOnlyIfTheyMightNotFit(t *testing.T) {
	m, store := newMemory(2), newObjects()
	if err := m.Put(t.Context(), "key", make([]byte, 100), 0); err != nil {
		t.Fatal(err)
	}
	past, exact := &Past{Manifest: create(t, m, store).Manifest}, Sizes{Key: 3, Value: 100}
	check := func(limits Sizes, wantRead bool) {
		t.Helper()
		read := false
		got, err := RequiredLimits(t.Context(), past, store, nil, Selection{}, limits, collection.Rules5, func(int) { read = true })
		if err != nil || got != exact || read != wantRead {
			t.Errorf("with the limits %v: got %v, %v; read the packs: %t", limits, got, err, read)
		}
	}
	check(exact, false)
	check(Sizes{Key: 2, Value: 100}, true)
	check(Sizes{Key: 3, Value: 99}, true)
	for i := range past.Ranges { // as release 0.4.0 wrote them
		past.Ranges[i].Largest = Sizes{}
	}
	check(Sizes{Key: 3, Value: 99}, true)
}
