package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func TestARestoreResumesOnlyTheSamePointInTime(t *testing.T) {
	source := &Source{Past: &backup.Past{Manifest: &backup.Manifest{ID: "b"}, At: time.Date(2026, 12, 25, 10, 0, 0, 0, time.UTC)}}
	for mark, want := range map[string]int{
		"b@2026-12-25T10:00:00Z": exit.OK, "b@2026-12-25T11:00:00.000+01:00": exit.OK,
		"b@2026-12-25T10:00:01Z": exit.Conflict, "a@2026-12-25T10:00:00Z": exit.Conflict, "b@latest": exit.Conflict, "b": exit.Conflict,
		"b@2026-12-25T10:00:00Z+partial-txns": exit.Conflict,
	} {
		if err := resumeRestore(t.Context(), &output.Printer{}, source, mark); exit.Code(t.Context(), err) != want {
			t.Errorf("%s: got %v, want exit code %d", mark, err, want)
		}
	}
}

func TestARestoreWarnsOfABackupWithoutUsers(t *testing.T) {
	var said strings.Builder
	source := &Source{storage: locations.Dir(t.TempDir()), Past: &backup.Past{Manifest: &backup.Manifest{ID: "b"}}}
	done, err := restoreAccessIfPossible(t.Context(), &cmdenv.Env{Out: &output.Printer{Stderr: &said}}, source)
	if done != nil || err != nil || !strings.Contains(said.String(), "warning: users and roles were not restored") {
		t.Errorf("got %v, %v and the message %q", done, err, said.String())
	}
}
