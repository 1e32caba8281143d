package backup_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	troubleSeed = flag.Uint64("trouble.seed", 0, "first seed of the tests on troubled locations")
	troubleRuns = flag.Uint64("trouble.runs", 0, "number of troubled locations")
)

func eachTroubledLocation(t *testing.T, test func(t *testing.T, store *agedStore, rng *rand.Rand)) {
	runs := testtier.Pick[uint64](t, 15, 60, 1000)
	if *troubleRuns > 0 {
		runs = *troubleRuns
	}
	for seed := *troubleSeed; seed < *troubleSeed+runs && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Logf("repeat with -trouble.seed=%d -trouble.runs=1", seed)
				}
			}()
			test(t, troubledLocation(t, seed), rand.New(rand.NewPCG(seed, 1)))
		})
	}
}

// plain defines the answers of a survey. It walks all segments for each question.
type plain struct {
	*backup.History
	catalog *backup.Catalog
}

func (p plain) recorded(m *backup.Manifest) backup.Chain {
	return p.Walk(m, time.Time{}, func(*backup.Segment) bool { return true })
}

func (p plain) prunedUpTo(s *backup.Segment) bool {
	later := p.Segments[slices.Index(p.Segments, s)+1:]
	return slices.ContainsFunc(p.Backups, func(m *backup.Manifest) bool {
		return backup.PositionOf(s.From).Within(m.Position()) && (!s.Before(m) || len(later) == 0 || !later[0].Before(m))
	})
}

func (p plain) entry(m *backup.Manifest) backup.Entry {
	q := p.recorded(m)
	damage := []error{p.Packs.Check(backup.PacksOf(q.Steps)...)}
	if s := q.Gap; s != nil && s.Previous != "" && !p.prunedUpTo(s) && !slices.ContainsFunc(p.Segments, func(o *backup.Segment) bool { return o.ID == s.Previous }) {
		damage = append(damage, &locations.DamagedError{Object: locations.SegmentPrefix + s.Previous + backup.ManifestSuffix, What: "is missing or damaged"})
	}
	for _, s := range p.catalog.Segments {
		if !backup.WrittenAt(backup.IDOf(s.Name)).Before(m.Time) {
			damage = append(damage, s.Damage)
		}
	}
	e := backup.Entry{ID: m.ID, Problem: p.Problem(m), ChangesProblem: errors.Join(damage...)}
	if e.Problem != nil {
		return e
	}
	if q = p.After(m, time.Time{}); q.Until.After(m.Time) {
		e.Until = q.Until
	}
	begun := slices.ContainsFunc(p.Segments, func(s *backup.Segment) bool { return backup.PositionOf(s.From).Within(q.At) })
	if q.Gap == nil || !begun && q.Gap.Previous == "" {
		return e
	}
	e.Gap = backup.Interval{From: q.Until}
	for _, next := range p.Restorable() {
		switch {
		case !next.Time.After(m.Time):
		case next.Time.After(q.Until):
			e.Gap = backup.Interval{q.Until, next.Time}
		default:
			e.Gap = backup.Interval{}
		}
	}
	return e
}

// remaining returns the segments that stay when some backups are removed.
func (p plain) remaining(gone []*backup.Manifest) []*backup.Segment {
	needed := map[*backup.Segment]bool{p.LastSegment(): true}
	var next *backup.Manifest
	for _, m := range p.Backups {
		last := ""
		if next != nil {
			last = p.After(m, next.Time).Last
		}
		for _, s := range p.Segments {
			if !slices.Contains(gone, m) && !s.Before(m) && (next == nil || s.ID <= last || backup.PositionOf(s.From).Within(next.Position())) {
				needed[s] = true
			}
		}
		if p.Problem(m) == nil {
			next = m
		}
	}
	return slices.DeleteFunc(slices.Clone(p.Segments), func(s *backup.Segment) bool { return next != nil && !needed[s] })
}

func describeEntry(e backup.Entry) string {
	return fmt.Sprintf("%s until %v, gap %v, problem %v, changes %v", e.ID, e.Until, e.Gap, e.Problem, e.ChangesProblem)
}

func TestBS8_ASurveyAgreesWithAWalkForEachBackup(t *testing.T) {
	eachTroubledLocation(t, func(t *testing.T, store *agedStore, rng *rand.Rand) {
		c, err := backup.OpenCatalog(t.Context(), store)
		if err != nil {
			t.Fatal(err)
		}
		var some []backup.Entry
		wanted := make(map[backup.Pack]bool)
		for _, e := range c.Entries() {
			if e.Manifest == nil {
				continue
			}
			model := plain{c.History(e.Manifest.ClusterID), c}
			if got, want := describeEntry(e), describeEntry(model.entry(e.Manifest)); got != want {
				t.Fatalf("got  %s\nwant %s", got, want)
			}
			if e.ChangesProblem != nil {
				lines := strings.Split(e.ChangesProblem.Error(), "\n")
				if n, first := backup.FirstDamage(e.ChangesProblem); first.Error() != lines[0] || n != len(lines) || !locations.IsDamage(e.ChangesProblem) {
					t.Fatalf("got %q of %d for %q", first, n, lines)
				}
			}
			if rng.IntN(3) == 0 {
				some = append(some, e)
				maps.Copy(wanted, backup.SetOf(append(e.Manifest.Packs(), backup.PacksOf(model.recorded(e.Manifest).Steps)...)))
			}
		}
		if got := backup.SetOf(c.Packs(some)); !maps.Equal(got, wanted) {
			t.Errorf("got %d packs to verify, want %d", len(got), len(wanted))
		}
		for _, cluster := range c.Clusters() {
			h := c.History(cluster)
			gone := slices.DeleteFunc(slices.Clone(h.Backups), func(*backup.Manifest) bool { return rng.IntN(2) == 0 })
			left := h.Without(gone)
			if want := (plain{h, c}).remaining(gone); !slices.Equal(left.Segments, want) {
				t.Errorf("pruning keeps %d segments, want %d", len(left.Segments), len(want))
			}
			checkWalker(t, h, rng)
			checkWalker(t, left, rng)
		}
	})
}

// checkWalker asks for the backups in random order, up to a random time and without one.
func checkWalker(t *testing.T, h *backup.History, rng *rand.Rand) {
	for _, upTo := range []time.Time{{}, time.Now().Add(-time.Duration(rng.IntN(200)) * time.Minute)} {
		w := h.Walker(upTo, h.Usable)
		for _, i := range rng.Perm(len(h.Backups)) {
			got, want := w.From(h.Backups[i]), h.After(h.Backups[i], upTo)
			if !got.Until.Equal(want.Until) || got.Last != want.Last || got.Gap != want.Gap || got.At.Compare(want.At) != 0 {
				t.Fatalf("the chain of %s up to %v ends with %v, want %v %v %v %v", h.Backups[i].ID, upTo, got, want.At, want.Until, want.Last, want.Gap)
			}
		}
	}
}

func describePast(p *backup.Past, err error) string {
	if p == nil {
		return fmt.Sprint(err)
	}
	lead, since := p.Lead()
	text := fmt.Sprintln(p.ID, p.Time, p.Until, p.Fate, p.Moment.With(nil).Compact(), p.Floor.With(nil).Compact(), lead, since, p.Spread(), err)
	for _, s := range p.Steps {
		text += fmt.Sprintln(s.ID, s.Until, s.Recorded)
	}
	return text
}

func TestBS9_ARestoreFromAnExcerptEqualsOneFromAllSegments(t *testing.T) {
	var excerpts, restores int
	eachTroubledLocation(t, func(t *testing.T, store *agedStore, rng *rand.Rand) {
		ctx := t.Context()
		c, err := backup.OpenCatalog(ctx, store)
		if err != nil {
			t.Fatal(err)
		}
		h := c.History("c")
		compare := func(what any, got, want string) {
			if got != want {
				t.Fatalf("%v: got\n%s\nwant\n%s", what, got, want)
			}
			restores++
			if store.take().segments < len(c.Segments) {
				excerpts++
			}
		}
		store.take()
		for _, at := range []time.Time{backup.Latest, {}, {}, {}, {}} {
			if at.IsZero() {
				at = time.Now().Add(time.Duration(10-rng.IntN(200)) * time.Minute)
			}
			compare(at, describePast(backup.FindPast(ctx, store, &backup.Manifest{ClusterID: "c"}, at)), describePast(h.FindPast(ctx, store, "c", h.Fate(ctx, store, "c", at), at)))
		}
		if len(h.Backups) > 0 {
			m := h.Backups[rng.IntN(len(h.Backups))]
			got, _, gotErr := backup.Followed(ctx, store, m)
			want, _, wantErr := h.Followed(ctx, store, m)
			compare(m.ID, describePast(got, gotErr), describePast(want, wantErr))
		}
	})
	if t.Logf("%d of %d restores used an excerpt", excerpts, restores); restores > 50 && excerpts < restores/5 {
		t.Error("too few for the comparison to mean anything")
	}
}

// The kvctl of early releases names its segments by its own clock, and may record beside a schedule.
func TestBS9_ARestoreFromAnExcerptHasTheChangesOfASecondRecordingWithASlowClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := agedLocation(t, agedSchedule{every: day, changesEvery: time.Minute}, 2*time.Hour, 3)
		first.backUp()
		second := *first
		second.byKvctl, second.unagreed = true, true
		second.skew, second.last.ID = -45*time.Minute, ""
		second.runFor(5 * time.Minute)
		time.Sleep(5 * time.Minute)

		for _, from := range []locations.Storage{first.store, copiedAt{first.store, time.Now().Add(time.Hour)}} {
			p, err := backup.FindPast(t.Context(), from, &backup.Manifest{ClusterID: "c"}, backup.Latest)
			first.must(err)
			restored := newMemory(1)
			_, err = restores.Restore(t.Context(), p, from, nil, restored, restores.RestoreOptions{})
			first.must(err)
			first.checkState(restored, second.now)
		}
	})
}

// copiedAt is a copy of a location that has not kept the times of its files.
type copiedAt struct {
	locations.Storage
	at time.Time
}

func (c copiedAt) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	objects, err := c.Storage.List(ctx, prefix)
	for i := range objects {
		objects[i].Modified = c.at
	}
	return objects, err
}

func TestPositionsAreComparedSlotBySlot(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	const slots = 12
	random := func() (p backup.Position) {
		for from := uint32(rng.IntN(3)); from < slots && rng.IntN(8) > 0; {
			to := min(slots, from+1+uint32(rng.IntN(4)))
			p = append(p, backup.Span{from, to, uint64(rng.IntN(3))})
			from = to + uint32(rng.IntN(4)/3)
		}
		return p
	}
	for range 2000 {
		p, q, within := random(), random(), true
		with, upTo := p.With(q), p.UpTo(q)
		for _, slot := range []uint32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, shardmap.Slots - 1} {
			own, other := p.At(slot), q.At(slot)
			within = within && own <= other
			if with.At(slot) != max(own, other) || upTo.At(slot) != min(own, other) {
				t.Fatalf("%v and %v combine to %v and %v", p, q, with, upTo)
			}
		}
		if p.Within(q) != within {
			t.Fatalf("%v within %v should be %v", p, q, within)
		}
	}
}
