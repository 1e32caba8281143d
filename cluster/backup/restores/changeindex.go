package restores

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxIndexBytes bounds a changeIndex: about two million changed keys.
	maxIndexBytes = 256 << 20
	// IndexEntryBytes estimates what an entry takes in addition to its key.
	IndexEntryBytes = 88
	// draftBytes is added for a collection, whose draft stays in memory until its last patch.
	draftBytes = 320
)

// Sources of a key's final value, other than the number of a change.
const (
	inBackup = 0
	nowhere  = -1 // the key was deleted or has expired
)

// finalState is what the changes of a key come to.
type finalState struct {
	source  int64 // the number of the change that has the value, inBackup or nowhere
	expires uint64
	// lastPatch is the number of the last change to a collection's elements, or inBackup.
	lastPatch int64
	// removed says that no change so far has survived the renames and flushes.
	removed bool
}

// changeIndex has the final state of each selected key that changed after a backup, without the
// values. When it outgrows its limit, it drops the upper half of its slots, down to a single one.
type changeIndex struct {
	Selection
	keys         map[string]finalState
	names        finalNames // under which it has the keys
	bytes, limit int
}

func newChangeIndex(only Selection, limit int) *changeIndex {
	return &changeIndex{Selection: only, keys: make(map[string]finalState), limit: limit}
}

// add records change number n.
func (x *changeIndex) add(n int64, c *kvv1.Change) {
	if !x.Has(c.GetKey()) {
		return
	}
	key := string(c.GetKey())
	state, known := x.keys[key]
	if !known {
		state.source = inBackup
		x.bytes += len(key) + IndexEntryBytes
	}
	if state.removed {
		state = finalState{source: inBackup}
	}
	switch c.GetKind() {
	case kvv1.ChangeKind_CHANGE_KIND_PUT:
		state.source = n
	case kvv1.ChangeKind_CHANGE_KIND_COLLECTION:
		if state.lastPatch == inBackup {
			x.bytes += draftBytes
		}
		if state.lastPatch = n; collection.PatchReplaces(c.GetValue()) {
			state.source = n
		}
	case kvv1.ChangeKind_CHANGE_KIND_DEADLINE: // the value stays where it is
	default:
		state.source = nowhere
	}
	state.expires = c.GetExpiresUs()
	x.keys[key] = state
	x.shrink()
}

// remove records a change that does not survive. An interrupted restore may have written it.
func (x *changeIndex) remove(key []byte) {
	if _, known := x.keys[string(key)]; known || !x.Has(key) {
		return
	}
	x.keys[string(key)] = finalState{source: nowhere, removed: true}
	x.bytes += len(key) + IndexEntryBytes
	x.shrink()
}

func (x *changeIndex) shrink() {
	for x.bytes > x.limit && x.Slots.Len() > 1 {
		x.halve()
	}
}

func (x *changeIndex) halve() {
	x.Slots.To -= shardmap.Slot(x.Slots.Len() / 2)
	for key, state := range x.keys {
		if !x.Has([]byte(key)) {
			delete(x.keys, key)
			x.bytes -= len(key) + IndexEntryBytes
			if state.lastPatch != inBackup {
				x.bytes -= draftBytes
			}
		}
	}
}
