package blocking

import (
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file keeps deliveries, acknowledgments and trims from waking those who wait for new entries (BL6).

// effect is what a change means for the tickets of its key. The zero value concerns all of them.
type effect struct {
	onStream bool            // the key is a complete stream afterwards
	adds     bool            // it may have new entries
	groups   map[string]bool // that were created, moved or destroyed
}

func effectOf(c *state.Change) effect {
	if c.Kind != state.ChangeCollection || collection.TypeOfPatch(c.Value) != collection.Stream {
		return effect{}
	}
	patch, err := collection.DecodePatch(c.Value)
	if err != nil || patch.Incomplete {
		return effect{}
	}
	e := effect{onStream: true, adds: patch.Replace, groups: make(map[string]bool)}
	for _, element := range patch.Elements {
		if !patch.Type.IsMetadata(element) {
			e.adds = e.adds || !element.Deleted
		} else if m, _ := collection.MetadataOf(element); m.Kind == collection.MetaGroup {
			e.groups[string(m.Group)] = true
		}
	}
	return e
}

// history is what a queue knows about the changes of its key.
type history struct {
	// onStream is that of the last change. The last page of a restore reveals all entries, even if it has none.
	onStream bool
	// relevant is the version of the last change that may concern the tickets, or of the first read.
	relevant uint64
}

func (q *queue) noteChangeLocked(version uint64, e effect) {
	movesGroup := q.audience.consumers && e.groups[q.audience.group]
	if !q.onStream || !e.onStream || e.adds || movesGroup {
		q.relevant, q.version = max(q.relevant, version), 0 // the next read considers all readers
		q.invalidateLocked()
	}
	q.onStream = e.onStream
}

// hasNewsFor reports whether a reader may find more in a version than in the one that it has seen. After a
// recovery, that one can be the higher.
func (h history) hasNewsFor(seen, version uint64) bool {
	return seen != version && (seen < h.relevant || seen > version)
}
