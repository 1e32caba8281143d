package storage

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

func TestBackgroundWorkGivesWayOnlyWhileItKeepsUp(t *testing.T) {
	const memTable = 64 << 20
	for _, c := range []struct {
		name                           string
		applied, read, debt, memTables uint64
		sublevels                      int32
		want                           bool
	}{
		{name: "no clients"},
		{name: "readers", read: 1, want: true},
		{name: "few writes, during a flush", applied: 1 << 20, memTables: 2, sublevels: 4, want: true},
		{name: "many writes", applied: 3 << 20},
		{name: "flushes are behind", read: 1, memTables: 3},
		{name: "level 0 is deep", read: 1, sublevels: 9},
		{name: "compactions are behind", read: 1, debt: 1 << 30},
	} {
		before := activity{at: time.Unix(1, 0), applied: 1 << 30, read: 7}
		now := activity{at: time.Unix(3, 0), applied: before.applied + c.applied, read: before.read + c.read}
		var m pebble.Metrics
		m.Levels[0].Sublevels, m.Compact.EstimatedDebt, m.MemTable.Size = c.sublevels, c.debt, c.memTables*memTable
		if got := givesWay(before, now, &m, memTable); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}

func TestANodeIsIdleDespiteTheClustersOwnTraffic(t *testing.T) {
	for now, want := range map[activity]bool{
		{}: true, {applied: 4 << 10, read: 10}: true, {applied: 1 << 30}: false, {read: 1000}: false, {pages: 1000}: false,
	} {
		if now.at = now.at.Add(time.Second); isIdle(activity{}, now) != want {
			t.Errorf("%+v: idle is %t", now, !want)
		}
	}
}
