package storage

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

func TestBackgroundWorkGivesWayOnlyWhileItKeepsUp(t *testing.T) {
	const memTable = 64 << 20
	for _, c := range []struct {
		name                     string
		applied, debt, memTables uint64
		sublevels                int32
		want                     bool
	}{
		{name: "no writes", want: true},
		{name: "few writes, during a flush", applied: 1 << 20, memTables: 2, sublevels: 4, want: true},
		{name: "many writes", applied: 3 << 20},
		{name: "flushes are behind", memTables: 3},
		{name: "level 0 is deep", sublevels: 9},
		{name: "compactions are behind", debt: 1 << 30},
	} {
		var m pebble.Metrics
		m.Levels[0].Sublevels = c.sublevels
		m.Compact.EstimatedDebt = c.debt
		m.MemTable.Size = c.memTables * memTable
		if got := keepsUp(c.applied, 2*time.Second, &m, memTable); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
