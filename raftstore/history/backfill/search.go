package backfill

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides what a replica asks for, and whom it asks.

const (
	// A source is left alone after a failure, for a pause that doubles between these bounds.
	minPause = 50 * time.Millisecond
	maxPause = 10 * time.Second
	// failureTimeout is how long readers are told to retry for a source that keeps failing.
	failureTimeout = 20 * time.Second
	// rememberFor is how long a replica asks no source twice for a gap, and fetches no span twice.
	rememberFor = time.Hour
)

// search is what one replica has learned about its gaps. The Filler's mutex guards it.
type search struct {
	sources  map[shardmap.Replica]*source
	transfer *transfer
	turn     uint64 // the number of its last transfer
	settled  bool   // it had no lead at the last check
	bytes    uint64 // of its completed transfers

	// A fetched span that is missing again was deleted for lack of room, unless a file was damaged.
	// The room varies with the free disk space, so the store alone would ask for it again and again.
	fetched recentSpans
	damaged uint64 // the store's count when fetched was last emptied
}

// source is another voter of the shard.
type source struct {
	shardmap.Replica
	lacks recentSpans // the last versions of gaps

	pause                     time.Duration // zero unless the last attempt failed
	firstFailure, lastFailure time.Time
}

// lead is a gap and a source that may have it.
type lead struct {
	gap    history.Span
	source *source
}

// leads returns the leads of a replica, with failing sources last and otherwise the newest gap first.
func (s *search) leads(r Replica, gaps []history.Span, damaged uint64, now time.Time) (leads []lead) {
	if damaged != s.damaged {
		s.fetched, s.damaged = nil, damaged
	}
	gaps = slices.DeleteFunc(gaps, func(gap history.Span) bool { return s.fetched.hasEndOf(gap, now) })
	if len(gaps) == 0 {
		clear(s.sources) // their failures say nothing about the next gap
		return nil
	}
	maps.DeleteFunc(s.sources, func(m shardmap.Replica, _ *source) bool { return !slices.Contains(r.Record.Replicas, m) })
	for _, member := range r.Record.Replicas {
		if member.ID == r.ID || member.Role != shardmap.Voter {
			continue
		}
		if s.sources[member] == nil {
			s.sources[member] = &source{Replica: member}
		}
		for _, gap := range gaps {
			if from := s.sources[member]; !from.lacks.hasEndOf(gap, now) {
				leads = append(leads, lead{gap, from})
			}
		}
	}
	slices.SortStableFunc(leads, func(a, b lead) int {
		return cmp.Or(cmp.Compare(a.source.pause, b.source.pause), cmp.Compare(b.gap.UpTo, a.gap.UpTo))
	})
	return leads
}

func (s *source) noteFailure(began, now time.Time) {
	if s.pause == 0 {
		s.firstFailure = began
	}
	s.pause, s.lastFailure = min(max(2*s.pause, now.Sub(began), minPause), maxPause), now
}

func (s *source) keepsFailing() bool {
	return s.pause > 0 && s.lastFailure.Sub(s.firstFailure) >= failureTimeout
}

// readyIn returns the rest of the pause.
func (s *source) readyIn(now time.Time) time.Duration {
	return max(0, s.lastFailure.Add(s.pause).Sub(now))
}

// recentSpans remembers spans for rememberFor.
type recentSpans []recentSpan

type recentSpan struct {
	history.Span
	until time.Time
}

func (r *recentSpans) add(span history.Span, now time.Time) {
	*r = slices.DeleteFunc(*r, func(s recentSpan) bool { return !now.Before(s.until) })
	*r = append(*r, recentSpan{span, now.Add(rememberFor)})
}

func (r recentSpans) hasEndOf(gap history.Span, now time.Time) bool {
	slots := gap.Slots
	for slots.Valid() {
		i := slices.IndexFunc(r, func(s recentSpan) bool {
			return s.After < gap.UpTo && gap.UpTo <= s.UpTo && s.Slots.Contains(slots.From) && now.Before(s.until)
		})
		if i < 0 {
			return false
		}
		slots.From = r[i].Slots.To
	}
	return true
}
