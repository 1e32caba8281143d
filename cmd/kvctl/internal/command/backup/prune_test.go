package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func TestPruneSaysWhichTimesAreLost(t *testing.T) {
	var said strings.Builder
	from := time.Date(2026, 12, 25, 10, 0, 0, 0, time.UTC)
	notePruned(&output.Printer{Stderr: &said}, &backup.Pruned{Lost: map[string][]backup.Interval{"c": {{From: from, To: from.Add(time.Hour)}}}}, false)
	if want := "between 2026-12-25T10:00:00Z and 2026-12-25T11:00:00Z are no longer restorable"; !strings.Contains(said.String(), want) {
		t.Errorf("got %q, want %q", said.String(), want)
	}
}
