package state

import (
	"math/rand/v2"
	"testing"
)

// Many clients share each entry, so pages are thinned and released while they are held. The longest
// batch outgrows the buffer.
func TestRS4_HeldPagesEndUpAsIfWrittenAtOnce(t *testing.T) {
	const entries, clients = 60, 200
	stateAfter := func(perBatch uint64) string {
		m, s := newMachine(t, fullRecord(), defaultLimits), make(store)
		rng, b := rand.New(rand.NewPCG(1, 1)), newBatch(s)
		for n := uint64(1); n <= entries; n++ {
			e := Entry{Term: initialTerm}
			for _, c := range rng.Perm(clients)[:clients/5] {
				e.Ops = append(e.Ops, put("a", "x", RequestID{Client: ClientID{1, byte(c)}, Number: n, LowestOpen: n, NotAfter: 60}))
			}
			_, _, err := m.ApplyEntry(b, initialIndex+n, initialTerm, e.AppendTo(nil))
			if err == nil && n%perBatch == 0 {
				err = m.Finish(b)
				b.commit(s)
				b = newBatch(s)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		return s.dump()
	}
	want := stateAfter(1)
	for _, perBatch := range []uint64{2, 10, 30, entries} {
		if stateAfter(perBatch) != want {
			t.Errorf("batches of %d entries leave a different state", perBatch)
		}
	}
}
