package restore

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestOnlyATypedTimeRestoresAReplacedCluster(t *testing.T) {
	for byDefault, want := range map[bool]int{true: exit.Conflict, false: exit.OK} {
		past := &backup.Past{Manifest: new(backup.Manifest), At: backup.Latest, Fate: backup.Fate{Successor: "west"}}
		err := (&Source{Past: past, byDefault: byDefault}).checkSound()
		if got := exit.Code(t.Context(), err); got != want {
			t.Errorf("by default: %t: got %v, want exit code %d", byDefault, err, want)
		}
	}
}

func TestOnlyATypedTimeLetsSlotsGoFarBack(t *testing.T) {
	until := time.Date(2026, 12, 25, 10, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		byDefault bool
		back      time.Duration
		want      int
	}{{true, time.Second, exit.OK}, {true, time.Hour, exit.Conflict}, {false, time.Hour, exit.OK}} {
		source := &Source{Past: &backup.Past{At: backup.Latest, Until: until}, byDefault: c.byDefault}
		err := source.checkOmitted(restores.TxnReport{Omitted: 1, Earliest: until.Add(-c.back)})
		if got := exit.Code(t.Context(), err); got != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
