package statedb

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// SeparateShards makes new tables end at the boundaries of these shards. If several shards are
// written in slot order, as in a restore, their tables then do not overlap the earlier ones and need
// not be merged with them. A shard's own keys are separated too, because every batch rewrites them.
//
// The key index, which follows the slots, always has tables of its own. Damage to one of them then
// costs no replica, and compactions of the index rewrite no values.
func (db *DB) SeparateShards(arcs []shardmap.Arc) {
	_, index := state.Span(shardmap.SystemArc)
	keys := [][]byte{index}
	for _, arc := range arcs {
		from, to := state.Span(arc)
		keys = append(keys, from, state.DataKey(nil, arc.From, nil), to)
	}
	slices.SortFunc(keys, bytes.Compare)
	db.boundaries.Store(&keys)
}

// spanPolicy tells Pebble where a table must end at the latest.
func (db *DB) spanPolicy(start []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	for _, key := range *db.boundaries.Load() {
		if bytes.Compare(key, start) > 0 {
			return pebble.SpanPolicy{}, key, nil
		}
	}
	return pebble.SpanPolicy{}, nil, nil
}
