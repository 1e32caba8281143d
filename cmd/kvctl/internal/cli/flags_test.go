package cli

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
	"github.com/ringfort/ringfort/internal/text/durations"
)

const oneDay = 24 * time.Hour

// textDurations parses the duration flags that are declared as strings, as their commands do.
var textDurations = map[string]func(string) (time.Duration, error){
	"ttl":         func(text string) (time.Duration, error) { return timeflag.ParseTTL("--ttl", text) },
	"valid":       durations.ParseLifetime,
	"keep":        backup.ParseWithin,
	"keep-within": backup.ParseWithin,
	"every":       durations.Parse, // see TestAScheduleTakesDays
	"since": func(text string) (time.Duration, error) {
		now := time.Unix(1e9, 0)
		at, err := timeflag.ParseSince(text, now)
		return now.Sub(at), err
	},
	"at": func(text string) (time.Duration, error) {
		now := time.Unix(1e9, 0)
		at, err := timeflag.ParseAt("-"+text, now)
		return now.Sub(at), err
	},
}

func TestEveryDurationFlagTakesDays(t *testing.T) {
	mentionsDuration := regexp.MustCompile(`\b\d+(ms|[smhdw])\b`)
	found := 0
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if strings.Contains(cmd.LocalFlags().FlagUsages(), "(default 0s)") {
			t.Errorf("the help of %s shows an unset duration as a default", cmd.CommandPath())
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			parse := textDurations[f.Name]
			switch {
			case f.Value.Type() == "duration":
				parse = func(text string) (time.Duration, error) {
					err := f.Value.Set(text)
					d, _ := time.ParseDuration(f.Value.String())
					return d, err
				}
			case f.Value.Type() != "string" || !mentionsDuration.MatchString(f.DefValue+" "+f.Usage):
				return
			case parse == nil:
				t.Fatalf("%s --%s looks like a duration: declare it with durationVar", cmd.CommandPath(), f.Name)
			}
			found++
			for text, want := range map[string]time.Duration{"24h": oneDay, "1d": oneDay, "2w": 14 * oneDay} {
				if got, err := parse(text); err != nil || got != want {
					t.Errorf("%s --%s %s: %v, %v", cmd.CommandPath(), f.Name, text, got, err)
				}
			}
		})
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(commandTree(""))
	if found < 25 {
		t.Errorf("found only %d duration flags", found)
	}
}
