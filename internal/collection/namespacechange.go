package collection

import (
	"bytes"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// NamespaceChange is what the patch of one write says about a namespace.
type NamespaceChange struct {
	// State is the one after the write. It is the zero value if the patch has none.
	State mvcc.State
	// Events are all those of State.Revision, or nil if the patch has only a part of them, or others.
	Events []mvcc.Event
	// Replaces says that the write has discarded what the key held.
	Replaces bool
}

// DecodeNamespaceChange takes apart the value of a change of a namespace, which the result aliases.
func DecodeNamespaceChange(value []byte) (NamespaceChange, error) {
	_, encoded := CutRename(value)
	p, err := DecodePatch(encoded)
	if err != nil || p.Type != Namespace {
		return NamespaceChange{}, ErrMalformed
	}
	c := NamespaceChange{Replaces: p.Replace}
	whole := true
	for _, e := range p.Elements {
		if bytes.Equal(e.Name, stateName) {
			c.State, _ = mvcc.DecodeState(e.Value) // it is valid
		} else if event, at, ok := mvcc.EventOfRecord(e.Name, e.Value); ok {
			whole = whole && at.Index == int64(len(c.Events))
			c.Events = append(c.Events, event)
		}
	}
	if !whole || len(c.Events) > 0 && c.Events[0].KV.ModRevision != c.State.Revision {
		c.Events = nil
	}
	return c, nil
}
