package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// This file makes reads of the whole keyspace agree with what a view has read and written.

// rangeBytes is about the memory of a range, or of one of its versions, without the bounds.
const rangeBytes = 192

// surveys is what a view has read without naming keys.
type surveys struct {
	ranges    []*kvv1.KeyRange // each with the versions of its first read
	surveyed  map[keyrange.Range]bool
	oneMoment bool // one read has shown them all at one moment
}

// Coherence says what a read of ranges guarantees by itself.
type Coherence bool

// The coherences.
const (
	Piecewise Coherence = false
	OneMoment Coherence = true
)

// Survey runs a read, and makes the replies depend on the ranges that it returns (RP8). It returns false if the
// view is aborted.
func (v *View) Survey(coherence Coherence, read func() ([]*kvv1.KeyRange, error)) bool {
	if !v.source.Alone {
		v.Abort(errNotShared)
	}
	if v.aborted.IsError() {
		return false
	}
	var ranges []*kvv1.KeyRange
	var err error
	v.waitFor(nil, func() { ranges, err = read() })
	if err != nil {
		v.Abort(Failure(err))
		return false
	}
	if len(ranges) > 0 {
		v.oneMoment = coherence == OneMoment && len(v.ranges) == 0
	}
	if v.surveyed == nil {
		v.surveyed = make(map[keyrange.Range]bool)
	}
	for _, r := range ranges {
		parts, bytes := kvop.MeasureRange(r)
		if keys := kvop.RangeOf(r); !v.surveyed[keys] && v.Reserve(parts*rangeBytes+2*bytes) {
			v.ranges, v.surveyed[keys] = append(v.ranges, r), true
		}
	}
	return !v.aborted.IsError()
}

// Surveyed returns the ranges that must be unchanged for the replies to stand. A view that has read nothing
// but one moment of its ranges has none, so it succeeds however long that has taken.
func (v *View) Surveyed() []*kvv1.KeyRange {
	if v.oneMoment && len(v.entries) == 0 && !v.journal.changed {
		return nil
	}
	return v.ranges
}

// Written returns up to limit of the keys that the view has changed in the database of its first range.
func (v *View) Written(limit int) (keys [][]byte) {
	db := database.Number(v.ranges[0].Database)
	for _, e := range v.entries {
		changed := e.written || e.elements != nil && v.journal.changed
		if key, here := db.Load(e.key); here && changed && len(keys) < limit {
			keys = append(keys, key)
		}
	}
	return keys
}

// Writes reports whether the view has anything to commit.
func (v *View) Writes() bool { return v.journal.changed }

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
		if _, here := v.env.Database.Load(e.key); !here {
			continue
		}
		e.read = true // the count must agree with the view on whether the key was stored
		switch {
		case e.exists && !e.answer.Found:
			keys++
		case !e.exists && e.answer.Found:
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
