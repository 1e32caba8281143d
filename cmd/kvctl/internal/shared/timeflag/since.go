package timeflag

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/text/durations"
)

// SinceUsage is the help text of --since.
const SinceUsage = "start this long ago (2h), or at this time (2026-12-23T09:30:00Z)"

// CheckSince checks the syntax before the cluster's time is known.
func CheckSince(text string) error {
	_, err := ParseSince(text, time.Now().AddDate(100, 0, 0))
	return err
}

// ResolveSince goes by shard time, because the clock of this machine may be wrong.
func ResolveSince(ctx context.Context, env *cmdenv.Env, text string) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	now, err := env.Cluster.ShardTime(ctx)
	if err != nil {
		return now, err
	}
	at, err := ParseSince(text, now)
	if err != nil { // a time that a script has just read from this clock is not in the future
		return ParseSince(text, time.Now())
	}
	return at, nil
}

// ParseSince parses a duration before now, or a time in the past.
func ParseSince(text string, now time.Time) (time.Time, error) {
	if ago, err := durations.Parse(text); err == nil {
		return now.Add(-ago.Abs()), nil
	}
	at, err := ParseAt(text, now)
	if err != nil || at.After(now) {
		return at, exit.Usagef("use a duration (2h), a time with Z or an offset (2026-12-23T09:30:00Z), or Unix seconds",
			"--since: %q is not a duration, or a past time with a time zone", text)
	}
	return at, nil
}
