package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// This file lets WATCH notice that an absent key was created and deleted again. It compares a range that has
// only that key, so the writes of other keys do not count.

// RangeOfKey returns the range of one stored key, as of a version of its shard.
func RangeOfKey(stored []byte, since uint64) *kvv1.KeyRange {
	db, key := database.Split(string(stored))
	slot := shardmap.SlotOf(stored)
	r := kvop.RangeToProto(keyrange.Range{Database: db, From: key, To: key + "\x00", Slots: shardmap.Arc{From: slot, To: slot + 1}})
	r.Versions = []*kvv1.ArcVersion{{Arc: r.Slots, Version: since}}
	return r
}

// Watch makes the commit depend on such ranges. Unlike those of a survey, they are not read again by another run.
func (v *View) Watch(ranges []*kvv1.KeyRange) { v.watched = ranges }

// Watched returns the ranges of Watch.
func (v *View) Watched() []*kvv1.KeyRange { return v.watched }

// WatchFailed reports whether the view's transaction had no effect because one of those ranges has changed.
func (v *View) WatchFailed(txn *kvv1.Txn, a *kvv1.Answer) bool {
	return slices.Contains(v.watched, failedCompare(txn, a).GetRange())
}
