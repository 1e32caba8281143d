package collection

import (
	"bytes"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// LeaseNews is what the patch of a namespace means for the timers of its leases.
type LeaseNews struct {
	Replace, Incomplete bool
	// State is zero if the patch has none. That of a copy is the original's, so it lacks Copied.
	State mvcc.State
	// Leases are in the order of their changes. A revoked one has only its ID.
	Leases []mvcc.Lease
}

// LeaseNewsOf reads the encoded patch of a namespace.
func LeaseNewsOf(patch []byte) (LeaseNews, error) {
	p, err := DecodePatch(patch)
	news := LeaseNews{Replace: p.Replace, Incomplete: p.Incomplete}
	for _, e := range p.Elements {
		if bytes.Equal(e.Name, stateName) {
			news.State, _ = mvcc.DecodeState(e.Value) // it is valid
		} else if l, ok := mvcc.LeaseOfRecord(e.Name, e.Value); ok {
			news.Leases = append(news.Leases, l)
		}
	}
	return news, err
}
