package backup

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

	"github.com/ringfort/ringfort/internal/testtier"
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
	*history
	catalog *Catalog
}

func (p plain) recorded(m *Manifest) chain {
	return p.walk(m, time.Time{}, func(*Segment) bool { return true })
}

func (p plain) prunedUpTo(s *Segment) bool {
	later := p.segments[slices.Index(p.segments, s)+1:]
	return slices.ContainsFunc(p.backups, func(m *Manifest) bool {
		return positionOf(s.From).within(m.position()) && (!s.before(m) || len(later) == 0 || !later[0].before(m))
	})
}

func (p plain) entry(m *Manifest) Entry {
	q := p.recorded(m)
	damage := []error{p.packs.check(packsOf(q.steps)...)}
	if s := q.gap; s != nil && s.Previous != "" && !p.prunedUpTo(s) && !slices.ContainsFunc(p.segments, func(o *Segment) bool { return o.ID == s.Previous }) {
		damage = append(damage, &DamagedError{segmentPrefix + s.Previous + manifestSuffix, "is missing or damaged"})
	}
	for _, s := range p.catalog.segments {
		if !written(idOf(s.Name)).Before(m.Time) {
			damage = append(damage, s.damage)
		}
	}
	e := Entry{ID: m.ID, Problem: p.problem(m), ChangesProblem: errors.Join(damage...)}
	if e.Problem != nil {
		return e
	}
	if q = p.after(m, time.Time{}); q.until.After(m.Time) {
		e.Until = q.until
	}
	begun := slices.ContainsFunc(p.segments, func(s *Segment) bool { return positionOf(s.From).within(q.at) })
	if q.gap == nil || !begun && q.gap.Previous == "" {
		return e
	}
	e.Gap = Interval{From: q.until}
	for _, next := range p.restorable() {
		switch {
		case !next.Time.After(m.Time):
		case next.Time.After(q.until):
			e.Gap = Interval{q.until, next.Time}
		default:
			e.Gap = Interval{}
		}
	}
	return e
}

// remaining returns the segments that stay when some backups are removed.
func (p plain) remaining(gone []*Manifest) []*Segment {
	needed := map[*Segment]bool{p.lastSegment(): true}
	var next *Manifest
	for _, m := range p.backups {
		last := ""
		if next != nil {
			last = p.after(m, next.Time).last
		}
		for _, s := range p.segments {
			if !slices.Contains(gone, m) && !s.before(m) && (next == nil || s.ID <= last || positionOf(s.From).within(next.position())) {
				needed[s] = true
			}
		}
		if p.problem(m) == nil {
			next = m
		}
	}
	return slices.DeleteFunc(slices.Clone(p.segments), func(s *Segment) bool { return next != nil && !needed[s] })
}

func describeEntry(e Entry) string {
	return fmt.Sprintf("%s until %v, gap %v, problem %v, changes %v", e.ID, e.Until, e.Gap, e.Problem, e.ChangesProblem)
}

func TestBS8_ASurveyAgreesWithAWalkForEachBackup(t *testing.T) {
	eachTroubledLocation(t, func(t *testing.T, store *agedStore, rng *rand.Rand) {
		c, err := OpenCatalog(t.Context(), store)
		if err != nil {
			t.Fatal(err)
		}
		var some []Entry
		wanted := make(map[Pack]bool)
		for _, e := range c.Entries() {
			if e.Manifest == nil {
				continue
			}
			model := plain{c.history(e.Manifest.ClusterID), c}
			if got, want := describeEntry(e), describeEntry(model.entry(e.Manifest)); got != want {
				t.Fatalf("got  %s\nwant %s", got, want)
			}
			if e.ChangesProblem != nil {
				lines := strings.Split(e.ChangesProblem.Error(), "\n")
				if n, first := FirstDamage(e.ChangesProblem); first.Error() != lines[0] || n != len(lines) || !isDamage(e.ChangesProblem) {
					t.Fatalf("got %q of %d for %q", first, n, lines)
				}
			}
			if rng.IntN(3) == 0 {
				some = append(some, e)
				maps.Copy(wanted, setOf(append(e.Manifest.packs(), packsOf(model.recorded(e.Manifest).steps)...)))
			}
		}
		if got := setOf(c.Packs(some)); !maps.Equal(got, wanted) {
			t.Errorf("got %d packs to verify, want %d", len(got), len(wanted))
		}
		for _, cluster := range c.clusters() {
			h := c.history(cluster)
			gone := slices.DeleteFunc(slices.Clone(h.backups), func(*Manifest) bool { return rng.IntN(2) == 0 })
			left := h.without(gone)
			if want := (plain{h, c}).remaining(gone); !slices.Equal(left.segments, want) {
				t.Errorf("pruning keeps %d segments, want %d", len(left.segments), len(want))
			}
			checkWalker(t, h, rng)
			checkWalker(t, left, rng)
		}
	})
}

// checkWalker asks for the backups in random order, up to a random time and without one.
func checkWalker(t *testing.T, h *history, rng *rand.Rand) {
	for _, upTo := range []time.Time{{}, time.Now().Add(-time.Duration(rng.IntN(200)) * time.Minute)} {
		w := h.walker(upTo, h.usable)
		for _, i := range rng.Perm(len(h.backups)) {
			got, want := w.from(h.backups[i]), h.after(h.backups[i], upTo)
			if !got.until.Equal(want.until) || got.last != want.last || got.gap != want.gap || got.at.compare(want.at) != 0 {
				t.Fatalf("the chain of %s up to %v ends with %v, want %v %v %v %v", h.backups[i].ID, upTo, got, want.at, want.until, want.last, want.gap)
			}
		}
	}
}

func describePast(p *Past, err error) string {
	if p == nil {
		return fmt.Sprint(err)
	}
	lead, since := p.Lead()
	text := fmt.Sprintln(p.ID, p.Time, p.Until, p.Fate, p.moment.with(nil).compact(), p.floor.with(nil).compact(), lead, since, p.Spread(), err)
	for _, s := range p.steps {
		text += fmt.Sprintln(s.ID, s.Until, s.recorded)
	}
	return text
}

func TestBS9_ARestoreFromAnExcerptEqualsOneFromAllSegments(t *testing.T) {
	var excerpts, restores int
	eachTroubledLocation(t, func(t *testing.T, store *agedStore, rng *rand.Rand) {
		ctx := t.Context()
		c, err := OpenCatalog(ctx, store)
		if err != nil {
			t.Fatal(err)
		}
		h := c.history("c")
		compare := func(what any, got, want string) {
			if got != want {
				t.Fatalf("%v: got\n%s\nwant\n%s", what, got, want)
			}
			restores++
			if store.take().segments < len(c.segments) {
				excerpts++
			}
		}
		store.take()
		for _, at := range []time.Time{Latest, {}, {}, {}, {}} {
			if at.IsZero() {
				at = time.Now().Add(time.Duration(10-rng.IntN(200)) * time.Minute)
			}
			compare(at, describePast(FindPast(ctx, store, &Manifest{ClusterID: "c"}, at)), describePast(h.findPast(ctx, store, "c", h.fate(ctx, store, "c", at), at)))
		}
		if len(h.backups) > 0 {
			m := h.backups[rng.IntN(len(h.backups))]
			got, _, gotErr := Followed(ctx, store, m)
			want, _, wantErr := h.followed(ctx, store, m)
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

		for _, from := range []Storage{first.store, copiedAt{first.store, time.Now().Add(time.Hour)}} {
			p, err := FindPast(t.Context(), from, &Manifest{ClusterID: "c"}, Latest)
			first.must(err)
			restored := newMemory(1)
			_, err = Restore(t.Context(), p, from, nil, restored, RestoreOptions{})
			first.must(err)
			first.checkState(restored, second.now)
		}
	})
}

// copiedAt is a copy of a location that has not kept the times of its files.
type copiedAt struct {
	Storage
	at time.Time
}

func (c copiedAt) List(ctx context.Context, prefix string) ([]Object, error) {
	objects, err := c.Storage.List(ctx, prefix)
	for i := range objects {
		objects[i].Modified = c.at
	}
	return objects, err
}

func TestPositionsAreComparedSlotBySlot(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	const slots = 12
	random := func() (p position) {
		for from := uint32(rng.IntN(3)); from < slots && rng.IntN(8) > 0; {
			to := min(slots, from+1+uint32(rng.IntN(4)))
			p = append(p, span{from, to, uint64(rng.IntN(3))})
			from = to + uint32(rng.IntN(4)/3)
		}
		return p
	}
	for range 2000 {
		p, q, within := random(), random(), true
		with, upTo := p.with(q), p.upTo(q)
		for _, slot := range []uint32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, shardmap.Slots - 1} {
			own, other := p.at(slot), q.at(slot)
			within = within && own <= other
			if with.at(slot) != max(own, other) || upTo.at(slot) != min(own, other) {
				t.Fatalf("%v and %v combine to %v and %v", p, q, with, upTo)
			}
		}
		if p.within(q) != within {
			t.Fatalf("%v within %v should be %v", p, q, within)
		}
	}
}
