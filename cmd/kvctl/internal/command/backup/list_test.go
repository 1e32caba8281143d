package backup

import (
	"testing"
	"time"
)

func TestTheListedEndOfABackupIsRestorable(t *testing.T) {
	taken := time.Date(2026, 12, 28, 21, 15, 22, 150e6, time.UTC)
	for _, tc := range []struct {
		until time.Time
		want  string
	}{
		{time.Time{}, "-"},
		{taken, "-"},
		{taken.Add(762135 * time.Microsecond), "2026-12-28T21:15:22.912135Z"},
		{taken.Add(time.Second), "2026-12-28T21:15:23Z"},
	} {
		if got := (&backupLine{Time: taken, Until: tc.until}).until(); got != tc.want {
			t.Errorf("changes until %v are listed as %q, want %q", tc.until, got, tc.want)
		}
	}
}
