package sim

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file is the oracle of the readers kind. Each ledger has one writer, so its states have a known order.
// Every value has the number of its write, so any subset of reads can be placed in those states.

// tick is the nanoseconds of virtual time since the scenario began, except that no two events have the same.
type tick = int64

// ledgerState is not modified once it has been recorded.
type ledgerState struct {
	values map[string]string
	keys   []string // sorted
	// It came into being between these times.
	sent, acknowledged tick
}

func (s *ledgerState) between(from, to string) []string {
	first, _ := slices.BinarySearch(s.keys, from)
	end, _ := slices.BinarySearch(s.keys, to)
	return s.keys[first:max(first, end)]
}

// ledger is the keys with one prefix. Only its writer may use its states until the scenario has ended.
type ledger struct {
	prefix string
	// expires says that its keys have TTLs. Shards share no clock, so a read may decide an expiration at
	// another time during its call than the moment that it shows of the other ledgers.
	expires bool
	states  []*ledgerState
}

func (l *ledger) current() *ledgerState { return l.states[len(l.states)-1] }

func (l *ledger) record(values map[string]string, sent, acknowledged tick) {
	l.states = append(l.states, &ledgerState{values, slices.Sorted(maps.Keys(values)), sent, acknowledged})
}

// ticks is a closed interval.
type ticks struct{ from, to tick }

// timesOf returns the parts of an interval in which the ledger may have had a state that explains the facts.
func (l *ledger) timesOf(facts []fact, within ticks) (times []ticks) {
	for i, s := range l.states {
		possible := ticks{s.sent, math.MaxInt64}
		if i+1 < len(l.states) {
			possible.to = l.states[i+1].acknowledged
		}
		if part, ok := possible.overlap(within); ok && l.explains(s, facts) {
			times = append(times, part)
		}
	}
	return times
}

func (a ticks) overlap(b ticks) (_ ticks, ok bool) {
	both := ticks{max(a.from, b.from), min(a.to, b.to)}
	return both, both.from <= both.to
}

func (l *ledger) explains(s *ledgerState, facts []fact) bool {
	return !slices.ContainsFunc(facts, func(f fact) bool { return !f.holds(l, s) })
}

// fact is the result of one read. It holds in every state of a ledger that it has not read.
type fact struct {
	text  string
	holds func(*ledger, *ledgerState) bool
}

// rangeFact says that the range has exactly these values.
func rangeFact(from, to string, values map[string]string) fact {
	text := fmt.Sprintf("[%q, %q) has %.300s", from, to, fmt.Sprint(values))
	return fact{text, func(l *ledger, s *ledgerState) bool {
		n := 0
		for key, value := range values {
			if !strings.HasPrefix(key, l.prefix) {
				continue
			}
			n++
			if s.values[key] != value || key < from || key >= to {
				return false
			}
		}
		return n == len(s.between(from, to))
	}}
}

// countFact requires a prefix within one ledger.
func countFact(prefix string, n uint64) fact {
	return fact{fmt.Sprintf("%s has %d keys", prefix, n), func(l *ledger, s *ledgerState) bool {
		return !strings.HasPrefix(prefix, l.prefix) || len(s.between(prefix, prefixEnd(prefix))) == int(n)
	}}
}

// keyFact says that a key has this value. No ledger has an empty value, so that stands for an absent key.
func keyFact(key, value string) fact {
	return fact{fmt.Sprintf("%s is %q", key, value), func(l *ledger, s *ledgerState) bool {
		return !strings.HasPrefix(key, l.prefix) || s.values[key] == value
	}}
}

// namesFact says which keys a ledger has.
func namesFact(prefix string, keys []string) fact {
	slices.Sort(keys)
	return fact{fmt.Sprintf("%s has the keys %.300s", prefix, fmt.Sprint(keys)), func(l *ledger, s *ledgerState) bool {
		return prefix != l.prefix || slices.Equal(keys, s.keys)
	}}
}

// listFact says which directories a ledger has.
func listFact(prefix string, directories []string) fact {
	return fact{fmt.Sprintf("%s lists %v", prefix, directories), func(l *ledger, s *ledgerState) bool {
		if prefix != l.prefix {
			return true
		}
		var want []string
		for _, key := range s.keys {
			want = append(want, directoryOf(key))
		}
		return slices.Equal(directories, slices.Compact(want))
	}}
}

func directoryOf(key string) string { return key[:strings.LastIndex(key, "/")+1] }

// prefixEnd follows all keys of the ledgers that have the prefix.
func prefixEnd(prefix string) string { return prefix + "~" }

// sighting is what one reader has seen. All of it must have been true at one time within its interval.
type sighting struct {
	reader string
	ticks
	// repeated says that another sighting has the same facts, and the times for their expirations.
	repeated bool

	mu    sync.Mutex
	facts []fact
}

func (s *sighting) add(f fact) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.facts = append(s.facts, f)
}

// books has the ledgers and all sightings.
type books struct {
	ledgers []*ledger
	began   time.Time

	mu        sync.Mutex
	latest    tick
	sightings []*sighting
}

func (b *books) now() tick {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.latest = max(b.latest+1, tick(time.Since(b.began)))
	return b.latest
}

// newSighting takes the earliest time that the reader may see. The reader must set the latest.
func (b *books) newSighting(reader string, from tick) *sighting {
	s := &sighting{reader: reader, ticks: ticks{from: from}}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sightings = append(b.sightings, s)
	return s
}

// check returns an error for each reader's first sighting of a state that did not exist.
func (b *books) check() error {
	var errs []error
	wrong := make(map[string]bool)
	for _, s := range b.sightings {
		if len(s.facts) > 0 && !wrong[s.reader] && !(b.existed(s.facts, s.ticks) && b.expiredInTime(s)) {
			wrong[s.reader] = true
			errs = append(errs, b.describe(s))
		}
	}
	return errors.Join(errs...)
}

func (b *books) existed(facts []fact, within ticks) bool {
	times := []ticks{within}
	for _, l := range b.ledgers {
		if l.expires {
			continue
		}
		var left []ticks
		for _, possible := range l.timesOf(facts, within) {
			for _, t := range times {
				if both, ok := t.overlap(possible); ok {
					left = append(left, both)
				}
			}
		}
		times = left
	}
	return len(times) > 0
}

func (b *books) expiredInTime(s *sighting) bool {
	return s.repeated || !slices.ContainsFunc(b.ledgers, func(l *ledger) bool { return l.expires && l.timesOf(s.facts, s.ticks) == nil })
}

// describe says when each fact by itself may have held.
func (b *books) describe(s *sighting) error {
	var text strings.Builder
	for _, f := range s.facts {
		fmt.Fprintf(&text, "\n  %s:", f.text)
		for _, l := range b.ledgers {
			if times := l.timesOf([]fact{f}, s.ticks); !slices.Equal(times, l.timesOf(nil, s.ticks)) {
				fmt.Fprintf(&text, " %s at %v", l.prefix, times)
			}
		}
	}
	return fmt.Errorf("%s has seen a state that did not exist at any of the times %v:%s", s.reader, s.ticks, &text)
}
