package timeflag

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestAtAcceptsUnambiguousTimes(t *testing.T) {
	minute := time.Date(2026, 12, 25, 10, 28, 0, 0, time.UTC)
	now := minute.Add(10 * time.Minute)
	for after, texts := range map[time.Duration][]string{
		0: {"2026-12-25T10:28Z", "2026-12-25 11:28 +01", "-10m"},
		32 * time.Second: {
			"2026-12-25T10:28:32Z", "2026-12-25 10:28:32+00:00", "2026-12-25 10:28:32 UTC", "2026-12-25T10:28:32+0000", "2026-12-25t10:28:32z",
			"20261225T102832Z", "2026-12-25 05:28:32 -0500 EST", "1798194512", "@1798194512",
		},
		32250 * time.Millisecond: {"2026-12-25T15:58:32.25+05:30", "20261225T102832.250Z", "1798194512.25"},
	} {
		for _, text := range texts {
			if got, err := ParseAt(text, now); err != nil || !got.Equal(minute.Add(after)) {
				t.Errorf("%q: got %v, %v; want %v", text, got, err, minute.Add(after))
			}
		}
	}
	for message, texts := range map[string][]string{
		"time zone is missing": {"2026-12-25 10:28:32", "2026-12-25T10:28", "20261225T102832"},
		"cannot parse":         {"2026-12-25 10:28:32 CST", "2026-12-25 10:28:32 GMT+1", "20261225", "2026-12-25", "1798194512000", "9999999999", "10m", "0"},
	} {
		for _, text := range texts {
			if got, err := ParseAt(text, now); exit.Code(t.Context(), err) != exit.Usage || !strings.Contains(err.Error(), message) {
				t.Errorf("%q: got %v, %v; want the error %q", text, got, err, message)
			}
		}
	}
}
