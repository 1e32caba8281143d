package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
)

func TestBK6_TheSuggestedRetryDoesNotMixTwoTimes(t *testing.T) {
	into := &restores.Destination{Database: 9}
	for _, c := range []struct {
		at    time.Time
		into  *restores.Destination
		flags Flags
		want  string
	}{
		{at: time.Unix(0, 0), into: into, want: "--id b --at 1970-01-01T00:00:00Z --if-absent"},
		{at: backup.Latest, into: into, want: "--at latest and an empty destination"},
		{want: "--id b --if-absent"},
		{flags: Flags{ifAbsent: true, skipped: "file"}, want: "--id b (--skipped will then also list"},
	} {
		source := &Source{Past: &backup.Past{Manifest: &backup.Manifest{ID: "b"}, At: c.at}}
		if got := retryAdvice(source, restores.Selection{Into: c.into}, c.flags); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q in it", got, c.want)
		}
	}
}
