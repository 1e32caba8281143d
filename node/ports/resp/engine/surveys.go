package engine

import (
	"cmp"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the steps of a command that has read ranges, as KEYS does (RP8). Such a command runs alone.

// runsBeforeHold is how many runs fail before the writers of the ranges have to wait.
const runsBeforeHold = 2

// hold is the one under which the current run has begun. The zero value is none.
type hold struct {
	id  uint64 // 0 if the last run has only read
	end func()
}

func (h *hold) release() {
	if h.end != nil {
		h.end()
	}
	*h = hold{}
}

// confirmSurveys is confirm for a view with ranges. It reads the keys again after the ranges, and checks the
// ranges after that, so all held at the moment of the keys.
func (g *group) confirmSurveys(view *command.View) (again bool) {
	keys, _ := view.Loaded()
	unchanged := len(keys) == 0 || !g.confirm(view)
	if unchanged {
		var err error
		g.turn.await(func() { unchanged, err = g.executor.Unchanged(g.ctx, view.Surveyed()) })
		if err != nil {
			g.fail(command.Failure(err))
			return false
		}
	}
	if !unchanged {
		g.loseRace(view, nil)
	}
	return !unchanged
}

// holdRanges follows a lost race, and reports whether the next run has a hold. A reservation knows no ranges, but
// it is all that can help a run which outlasts a hold.
func (g *group) holdRanges(view *command.View) bool {
	g.hold.release()
	if len(view.Surveyed()) == 0 || g.alone.runs < runsBeforeHold || g.computed >= executor.MaxHold || g.isLate() {
		return false
	}
	g.release() // the hold would wait for the writes that wait for the reservation
	req := &kvv1.HoldRequest{Ranges: rangesToHold(view), Writes: view.Written(keyrange.MaxHoldWrites)}
	if _, onlyReads := view.Queries(); view.Writes() || !onlyReads {
		req.Id = cmp.Or(g.env.Random(), 1)
		req.DelaysExpiration = slices.ContainsFunc(view.Surveyed(), func(r *kvv1.KeyRange) bool { return len(r.FirstExpirations) > 0 })
	}
	g.hold.id = req.Id
	g.turn.await(func() { g.hold.end = g.executor.Hold(g.ctx, req) })
	return true
}

// rangesToHold joins the pages of each SCAN, whose bounds will differ in the next run, and adds the other keys.
func rangesToHold(view *command.View) (all []*kvv1.KeyRange) {
	var ranges []keyrange.Range
	for _, surveyed := range view.Surveyed() {
		r := kvop.RangeOf(surveyed)
		if n := len(ranges) - 1; n >= 0 && ranges[n].From == r.From && ranges[n].Database == r.Database && ranges[n].Slots.To == r.Slots.From {
			ranges[n].Slots.To = r.Slots.To
		} else {
			ranges = append(ranges, r)
		}
	}
	surveyed := keyrange.NewSet(slices.Clone(ranges))
	most := len(ranges) + maxReservedKeys
	for _, stored := range view.Used() {
		db, key := database.Split(string(stored))
		if _, covered := surveyed.Find(stored); !covered && len(ranges) < most && db == ranges[0].Database {
			ranges = append(ranges, keyrange.Range{Database: db, From: key, To: key + "\x00", Slots: shardmap.Arc{To: shardmap.Slots}})
		}
	}
	for _, r := range ranges {
		all = append(all, kvop.RangeToProto(r))
	}
	return all
}
