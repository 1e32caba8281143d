package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/health"
)

func TestAScheduleDoesNotDenyTheBackupsInAnUnusableLocation(t *testing.T) {
	shown := describeSchedule(&health.Backups{Continuous: true, Warnings: []health.Problem{{Code: health.BackupLocationUnusable}}})
	if strings.Contains(shown, "none") || strings.Count(shown, "unknown") != 2 {
		t.Error(shown)
	}
}

func TestAScheduleTakesDays(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{"24h": day, "1d": day, "2w": 14 * day} {
		if s, err := (scheduleFlags{to: "/backups", every: text}).parse(); err != nil || s.GetEveryUs() != want.Microseconds() {
			t.Errorf("--every %s: got %v, %v; want %v", text, s, err, want)
		}
	}
}
