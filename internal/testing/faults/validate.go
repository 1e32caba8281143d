package faults

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

// Bounds of what a Set may ask for.
const (
	MaxBytes   = 64 << 10 // of a document
	MaxLinks   = 256
	MaxDelayMS = 60_000 // of everything that delays
	MaxRateKiB = 1 << 20
	MaxFree    = 1 << 50
	MaxOffset  = 10 * 365 * 24 * 3600 * 1000 // milliseconds, either way
	MaxDrift   = 500_000                     // millionths, either way
)

// Decode reads one Set and checks it. The error is of kind Invalid.
func Decode(document []byte) (Set, error) {
	var s Set
	d := json.NewDecoder(bytes.NewReader(document))
	d.DisallowUnknownFields()
	if err := d.Decode(&s); err != nil {
		return Set{}, kverr.New(kverr.Invalid, "faults: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return Set{}, kverr.New(kverr.Invalid, "faults: unexpected data after the JSON document")
	}
	return s, s.Validate()
}

// Validate says everything that is wrong with a set. The error is of kind Invalid.
func (s *Set) Validate() error {
	var c checks
	if len(s.Links) > MaxLinks {
		c.add("links: %d entries; the limit is %d", len(s.Links), MaxLinks)
	}
	seen := make(map[string]string)
	for _, address := range slices.Sorted(maps.Keys(s.Links)) {
		c.link(address, s.Links[address])
		canonical := Canonical(address)
		if other, twice := seen[canonical]; twice {
			c.add("links: %s and %s are the same address", other, address)
		}
		seen[canonical] = address
	}
	c.disk(s.Disk)
	c.between("clock.offset_ms", s.Clock.OffsetMS, -MaxOffset, MaxOffset)
	c.between("clock.drift_ppm", s.Clock.DriftPPM, -MaxDrift, MaxDrift)
	c.between("clock.rate_ppm", s.Clock.RatePPM, -MaxDrift, MaxDrift)
	c.between("stall_apply_ms", s.StallApplyMS, 0, MaxDelayMS)
	if s.CrashAt != "" && !slices.Contains(failpoint.All(), failpoint.Name(s.CrashAt)) {
		c.add("crash_at: unknown failpoint %q; GET /faults lists them", s.CrashAt)
	}
	if len(c) == 0 {
		return nil
	}
	return kverr.New(kverr.Invalid, "faults: %w", errors.Join(c...))
}

// Canonical is an address as links are compared by.
func Canonical(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if ip := net.ParseIP(host); ip != nil {
		host = ip.String()
	}
	return net.JoinHostPort(host, port)
}

type checks []error

func (c *checks) add(format string, args ...any) { *c = append(*c, fmt.Errorf(format, args...)) }

func (c *checks) between(field string, n, least, most int64) {
	if n < least || n > most {
		c.add("%s is %d; it must be between %d and %d", field, n, least, most)
	}
}

func (c *checks) percent(field string, p float64) {
	if !(p >= 0 && p <= 100) {
		c.add("%s is %v; it must be between 0 and 100", field, p)
	}
}

func (c *checks) link(address string, l Link) {
	at := func(field string) string { return fmt.Sprintf("links[%q].%s", address, field) }
	host, port, err := net.SplitHostPort(address)
	if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || host == "" || n == 0 {
		c.add("links: %q is not a host:port address such as 127.0.0.1:7401", address)
	}
	c.between(at("delay_ms"), l.DelayMS, 0, MaxDelayMS)
	c.between(at("rate_kib"), l.RateKiB, 0, MaxRateKiB)
	c.between(at("late_ms"), l.LateMS, 0, MaxDelayMS)
	c.percent(at("drop_percent"), l.DropPercent)
	c.percent(at("duplicate_percent"), l.DuplicatePercent)
	c.percent(at("late_percent"), l.LatePercent)
	if sum := l.DropPercent + l.DuplicatePercent + l.LatePercent; sum > 100 {
		c.add("%s, duplicate_percent and late_percent add up to %v; the limit is 100", at("drop_percent"), sum)
	}
	if (l.LatePercent > 0) != (l.LateMS > 0) {
		c.add("%s and late_ms must be set together", at("late_percent"))
	}
}

func (c *checks) disk(d Disk) {
	if d.Scope != "" && d.Scope != ScopeAll && d.Scope != ScopeLog && d.Scope != ScopeState {
		c.add("disk.scope is %q; it must be all, log or state", d.Scope)
	}
	if d.Fail != "" && d.Fail != FailNothing && d.Fail != FailSync && d.Fail != FailWrite {
		c.add("disk.fail is %q; it must be none, sync or write", d.Fail)
	}
	c.between("disk.slow_sync_ms", d.SlowSyncMS, 0, MaxDelayMS)
	if d.FreeBytes != nil {
		c.between("disk.free_bytes", *d.FreeBytes, 0, MaxFree)
	}
	c.percent("disk.flip_reads_percent", d.FlipReadsPercent)
}
