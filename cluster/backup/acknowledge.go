package backup

import (
	"context"
	"slices"
	"strings"
)

// This file has the objects by which a primary shows what it has seen in its location (docs/design/standby.md). They
// never appear in answer to a write to a one-way copy of the location.

const (
	probePrefix   = decisionPrefix + "probe-"
	seenPrefix    = decisionPrefix + "seen-"
	stoppedPrefix = decisionPrefix + "stopped-for-"
)

// MarkerPrefix begins the name of the object that a backup schedule keeps in its location.
const MarkerPrefix = "schedule-"

// AcknowledgeProbes answers the probes of standbys that have no answer yet.
func (a *Arbiter) AcknowledgeProbes(ctx context.Context, s Standing) error {
	text := []byte("The primary has seen the probe of a standby.\n")
	for _, name := range s.names {
		probe, isProbe := strings.CutPrefix(name, probePrefix)
		if !isProbe || s.Acknowledges(probe) {
			continue
		}
		if err := a.Location.Put(ctx, seenPrefix+probe, text); err != nil {
			return err
		}
	}
	return nil
}

// Acknowledges reports whether the primary has seen a probe.
func (s Standing) Acknowledges(probe string) bool { return slices.Contains(s.names, seenPrefix+probe) }

// Schedules returns the IDs in the markers of backup schedules.
func (s Standing) Schedules() (ids []string) {
	for _, name := range s.names {
		if id, isMarker := strings.CutPrefix(name, MarkerPrefix); isMarker && !strings.Contains(id, ".") {
			ids = append(ids, id)
		}
	}
	return ids
}

// ReportStopped tells a successor that the recorded cluster accepts no more writes.
func (a *Arbiter) ReportStopped(ctx context.Context, s Standing) error {
	if s.Successor == "" || s.StoppedFor(s.Successor) {
		return nil
	}
	return a.Location.Put(ctx, stoppedPrefix+s.Successor, []byte("The old primary has found its successor, and refuses clients.\n"))
}

// StoppedFor reports whether the recorded cluster has called ReportStopped for a successor.
func (s Standing) StoppedFor(successor string) bool {
	return slices.Contains(s.names, stoppedPrefix+successor)
}

// RequireMounted fails if s was read from an empty mount point. It makes no request if the listing had the
// schedule's marker, or an object that is only written beside backups.
func (a *Arbiter) RequireMounted(ctx context.Context, s Standing, marker string) error {
	for _, name := range s.names {
		if name == marker || strings.HasPrefix(name, decisionPrefix) {
			return nil
		}
	}
	return RequireBackups(ctx, a.Location)
}
