package ndjson

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/text/exportline"
)

// errExpired is the outcome of a record whose expiration time has passed (I5).
var errExpired = errors.New("the key has expired")

// maxTTL is 100 years, in milliseconds: more is a mistake in the unit.
const maxTTL = 100 * 365 * 24 * 60 * 60 * 1000

// lifetime reads a number of milliseconds; 0 and -1 are what other stores, and
// kvctl ttl -o raw, say of a key without a deadline.
func lifetime(text string) (time.Duration, error) {
	ms, err := strconv.ParseFloat(text, 64) // exact up to 2^53, which is beyond maxTTL
	if err != nil || ms != math.Trunc(ms) || ms < -1 || ms > maxTTL {
		return 0, textfile.Errorf("omit ttl_ms for a key that does not expire",
			"ttl_ms is not a whole number of milliseconds from 1 to 100 years: %s", text)
	}
	return time.Duration(max(ms, 0)) * time.Millisecond, nil
}

func expirationTime(text string) (time.Time, error) {
	// SQL databases write a space before the time, and shorter offsets.
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05Z0700"} {
		if instant, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			return instant, nil
		}
	}
	return time.Time{}, textfile.Errorf("use a time with its zone, such as 2030-01-31T12:00:00Z; if this is not the key's expiration time, rename or remove it",
		"expires is not an RFC 3339 time: %q", text)
}

// resumeTTL lets the record's TTL count from the time of the import.
func (r *Record) resumeTTL() error {
	if r.TTL == 0 && !r.Expires.IsZero() {
		return &LineError{Line: r.Line, Err: textfile.Errorf("omit --resume-ttls to keep the expiration times",
			"--resume-ttls needs ttl_ms, but the record has only expires")}
	}
	r.Expires = time.Time{}
	return nil
}

// expired reports whether the record's expiration time has passed. It calls now only if there is one.
func (r *Record) expired(now func() time.Time) bool {
	return !r.Expires.IsZero() && !r.Expires.After(now())
}

// expiry returns what a write sets. A collection that has expired since its first line is completed, and
// then expires at once.
func (r *Record) expiry() exportline.Expiry { return exportline.Expiry{At: r.Expires, Left: r.TTL} }
