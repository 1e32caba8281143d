package durations

import (
	"testing"
	"time"
)

func TestDurationsAsPeopleTypeThem(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"30": 30 * time.Second, "1.5": 1500 * time.Millisecond, "90s": 90 * time.Second, "1h30m": 90 * time.Minute,
		"1d": day, "7d12h": 7*day + 12*time.Hour, "-5": -5 * time.Second, "-1d1h": -day - time.Hour, "-0d30m": -30 * time.Minute, "0": 0,
		"2w": 14 * day, "1w12h": 7*day + 12*time.Hour,
	} {
		if got, err := ParseLifetime(text); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", ".", "d", "1h30", "1.5d", "1d2d", "1d1w", "20000w", "1x", "soon", "1 d", "200000d", "99999999999d", "99999999999999999999"} {
		if got, err := ParseLifetime(text); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

// A timeout of 500 may be meant as milliseconds.
func TestParseNeedsAUnit(t *testing.T) {
	if got, err := Parse("500"); err == nil {
		t.Errorf("got %v", got)
	}
}

func FuzzGoDurationsKeepTheirMeaning(f *testing.F) {
	for _, text := range []string{"0", "-0", "+6m", "1.5h", ".5s", "1µs", "-1h2m3s4ms5us6ns", "2562047h"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, invalid := time.ParseDuration(text)
		if got, err := Parse(text); invalid == nil && (err != nil || got != want) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	})
}
