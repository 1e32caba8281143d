package timeflag

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/text/durations"
)

var (
	// clockLayouts are the ISO 8601 forms of a date and time. time.Parse accepts a fraction after
	// the seconds of each.
	clockLayouts = []string{"2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", "20060102T150405", "20060102T1504"}
	// zoneLayouts have no abbreviation on its own except UTC and GMT: CST and IST name several zones.
	zoneLayouts = []string{"Z07:00", "Z0700", "Z07", "UTC", "GMT", "-0700 MST"}
	// unixSeconds wants ten digits, so that a date such as 20261225 is not read as a day in 1970.
	unixSeconds = regexp.MustCompile(`^@?(\d{10})(?:\.(\d{1,9}))?$`)
)

// ParseAt parses the value of --at. It accepts only what means the same instant on every machine.
func ParseAt(text string, now time.Time) (time.Time, error) {
	if text == "latest" {
		return backup.Latest, nil
	}
	if ago, err := durations.Parse(text); err == nil && ago < 0 {
		return now.Add(ago).Truncate(time.Microsecond).UTC(), nil
	}
	if m := unixSeconds.FindStringSubmatch(text); m != nil {
		if nanos, err := strconv.ParseInt(m[1]+(m[2] + "000000000")[:9], 10, 64); err == nil {
			return time.Unix(0, nanos).UTC(), nil
		}
	}
	for _, clock := range clockLayouts {
		for _, zone := range zoneLayouts {
			for _, space := range []string{"", " "} {
				if at, err := time.Parse(clock+space+zone, strings.ToUpper(text)); err == nil {
					return at.UTC(), nil
				}
			}
		}
		if _, err := time.Parse(clock, text); err == nil {
			return time.Time{}, exit.Usagef("append Z for UTC, or an offset such as +01:00", "--at: the time zone is missing in %q", text)
		}
	}
	return time.Time{}, exit.Usagef("use a time with Z or an offset (2026-12-23T09:30:00Z), Unix seconds, a duration before now (-10m), or latest",
		"--at: cannot parse %q as a time", text)
}
