package command

import (
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// This file makes reads of the whole keyspace agree with what a view has read and written.

// ReadUnisolated runs a read on which the commit does not depend. It returns false if the view is aborted.
func (v *View) ReadUnisolated(read func() error) bool {
	if !v.source.Alone {
		v.Abort(errNotShared)
	}
	if v.aborted.IsError() {
		return false
	}
	var err error
	v.waitFor(nil, func() { err = read() })
	if err != nil {
		v.Abort(Failure(err))
	}
	return !v.aborted.IsError()
}

// Amend corrects a list of the stored keys that match a pattern and whose type is wanted. It removes those that the
// view has deleted or given another type, and adds those of the view in the slots that the list completes.
func (v *View) Amend(stored []protocol.Value, match glob.Pattern, wanted func(typeName string) bool, completed shardmap.Arc) []protocol.Value {
	db := v.env.Database
	qualifies := func(e *entry) bool {
		it := v.peek(e.key)
		return it.exists && (wanted == nil || wanted(it.typeName()))
	}
	found := slices.DeleteFunc(stored, func(key protocol.Value) bool {
		e := v.byKey[string(db.Store(key.Text))]
		return e != nil && (completed.Contains(shardmap.SlotOf(e.key)) || !qualifies(e))
	})
	for _, e := range v.entries {
		if key, here := db.Load(e.key); here && completed.Contains(shardmap.SlotOf(e.key)) && match.Matches(string(key)) && qualifies(e) {
			found = append(found, protocol.Bulk(key))
		}
	}
	return found
}

// Growth returns by how many keys the view has enlarged the caller's database.
func (v *View) Growth() (keys int) {
	for _, e := range v.entries {
		if _, here := v.env.Database.Load(e.key); !here || e.exists == e.answer.Found {
			continue
		}
		if e.exists {
			keys++
		} else {
			keys--
		}
	}
	return keys
}

func (it item) typeName() string {
	if it.kind == collection.None {
		return "string"
	}
	return it.kind.String()
}
