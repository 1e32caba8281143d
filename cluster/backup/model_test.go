package backup_test

import (
	"cmp"
	"errors"
	"flag"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

var (
	modelSeed = flag.Uint64("model.seed", 0, "first seed of the backup model test")
	modelRuns = flag.Uint64("model.runs", 0, "number of sequences in the backup model test, if not that of the tier")
)

// Random sequences of operations and faults run against a location that lists in random order.
func TestWhateverIsListedAsRestorableRestores(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is tiny, and every compressor allocates megabytes
	tally := make(map[string]int)
	runs := cmp.Or(*modelRuns, testtier.Pick[uint64](t, 0, 200, 1000))
	for seed := *modelSeed; seed < *modelSeed+runs && !t.Failed(); seed++ {
		inWorld(t, seed, func(w *world) {
			defer func() {
				if w.Failed() {
					w.Logf("repeat with -model.seed=%d -model.runs=1\n%s", seed, w.noted())
				}
			}()
			(&model{world: w, tally: tally}).run()
		})
	}
	t.Log(tally)
}

// foreignFiles must be ignored and left alone.
var foreignFiles = []string{"backups/notes.json", "backups/._20261223T093000.000Z-0123456789abcdef.json", "changes/notes.json", "packs/notes.txt", "packs/film.part"}

type model struct {
	*world
	tally   map[string]int
	damaged bool // an object was removed or spoiled
}

func (m *model) run() {
	for _, name := range foreignFiles {
		m.must(m.store.Put(m.Context(), name, []byte("{}")))
	}
	steps := []struct {
		name string
		do   func()
	}{
		{"create", func() { m.backUp("") }}, {"create", func() { m.backUp("") }}, {"key change", func() { m.backUp(m.newKey()) }},
		{"write", m.record}, {"write", m.record}, {"transactions", func() { m.transact(); m.pass(worldEvery) }},
		{"wait", func() { m.pass(backup.OrphanAge) }},
		{"follow", m.toggleFollow}, {"prune", m.checkPrune}, {"prune", m.checkPrune}, {"damage", m.damage}, {"damage", m.damage},
	}
	if m.rng.IntN(4) > 0 {
		m.toggleFollow()
	}
	for range 12 {
		step := steps[m.rng.IntN(len(steps))]
		m.note("%s %s", time.Now().UTC().Format(time.Stamp), step.name)
		m.tally[step.name]++
		step.do()
		m.write(m.rng.IntN(2))
	}
	m.checkList()
	if m.stop != nil {
		m.toggleFollow()
	}
	for _, name := range foreignFiles {
		if m.store.count(name) != 1 {
			m.Errorf("%s was removed", name)
		}
	}
}

func (m *model) allKeys() backup.Keys { return slices.Concat(slices.Collect(maps.Values(m.keys))...) }

func (m *model) newestKey() (key string) {
	for _, e := range m.list() {
		if e.Manifest != nil {
			key = e.Manifest.ToKey
		}
	}
	return key
}

// keyIsLost reports whether damage has left encrypted data, but no key to inherit.
func (m *model) keyIsLost() bool {
	earlier, err := backup.FindPrecedent(m.Context(), m.store, "c", time.Now())
	m.must(err)
	_, err = writing.NewKeyring(m.Context(), m.store, writing.Options{}, earlier, "")
	return m.damaged && len(m.keys) > 0 && errors.Is(err, writing.ErrKeyNeeded)
}

func (m *model) backUp(key string) {
	if key == "" && m.keyIsLost() {
		key = m.newKey()
	}
	before, meanwhile := m.newestKey(), func() {}
	if m.rng.IntN(3) == 0 {
		meanwhile = m.record
	}
	if made := m.createWhile(writing.Options{ToKey: key}, meanwhile); key == "" && made.ToKey != before {
		m.Errorf("the key changed from %q to %q", before, made.ToKey)
	}
}

// toggleFollow starts Follow, sometimes after a gap, or stops it. Then the present must be restorable.
func (m *model) toggleFollow() {
	if m.stop == nil {
		if m.rng.IntN(3) == 0 {
			m.cluster.forgotten = len(m.cluster.log) - 1
		}
		if m.keyIsLost() {
			m.backUp(m.newKey())
		}
		m.follow(writing.Options{})
		return
	}
	m.must(m.stop())
	keys := m.keys[m.newestKey()]
	if m.damaged { // the backup that introduced the key may be gone
		keys = m.allKeys()
	}
	m.restores(backup.Latest, keys)
}

// damage spoils one object. It is chosen by position, since encrypted objects have random names.
func (m *model) damage() {
	c, err := backup.OpenCatalog(m.Context(), m.store)
	m.must(err)
	var names []string
	add := func(name string, packs []backup.Pack) {
		names = append(names, name)
		for _, p := range packs {
			names = append(names, p.Name())
		}
	}
	h := c.History("c")
	for _, b := range h.Backups {
		add(locations.ManifestPrefix+b.ID, b.Packs())
	}
	for _, s := range h.Segments {
		add(locations.SegmentPrefix+s.ID, s.Packs)
	}
	if len(names) > 0 {
		m.damaged = true
		m.store.each(names[m.rng.IntN(len(names))], []func(*storedObject){m.store.lose, m.store.lose, archive, truncate}[m.rng.IntN(4)])
	}
}

// listedTimes returns the start, the end and a random time of everything listed as restorable.
func (m *model) listedTimes(entries []backup.Entry) (times []time.Time) {
	for _, e := range entries {
		if e.Problem == nil {
			times = append(times, e.Manifest.Time)
		}
		if e.Until.IsZero() {
			continue
		}
		times = append(times, e.Until)
		inside := []time.Time{e.Until}
		for _, ch := range m.cluster.log {
			if at := time.UnixMicro(int64(ch.Version)); at.After(e.Manifest.Time) && at.Before(e.Until) {
				inside = append(inside, at, at.Add(-time.Microsecond))
			}
		}
		times = append(times, inside[m.rng.IntN(len(inside))])
	}
	slices.SortFunc(times, time.Time.Compare)
	return slices.CompactFunc(times, time.Time.Equal)
}

func (m *model) checkList() {
	entries := m.list()
	for _, e := range entries {
		if err := errors.Join(e.Problem, e.ChangesProblem); err != nil && !m.damaged {
			m.Errorf("false alarm for %s: %v", e.ID, err)
		}
		if e.Problem != nil {
			m.tally["backups listed as damaged"]++
			continue
		}
		m.tally["backups restored"]++
		m.yields(&backup.Past{Manifest: e.Manifest}, e.Manifest.Time, m.keys[e.Manifest.ToKey])
	}
	for _, at := range m.listedTimes(entries) {
		if !slices.ContainsFunc(entries, func(e backup.Entry) bool { return strings.HasPrefix(e.ID, at.UTC().Format(backup.BackupTimeLayout)) }) {
			m.tally["times restored"]++
			m.restores(at, m.allKeys())
		}
	}
}

// checkPrune checks that pruning loses exactly the times it reports, and none that it must keep.
func (m *model) checkPrune() {
	keep := []backup.Keep{{}, {Days: 2}, {Last: 2}, {Weeks: 2}, {Within: 20 * time.Hour}}[m.rng.IntN(5)]
	entries, objects := m.list(), m.store.count("")
	times := m.listedTimes(entries)
	done, err := backup.Prune(m.Context(), m.store, keep, false)
	if len(times) == 0 || slices.ContainsFunc(entries, func(e backup.Entry) bool { return e.Manifest == nil }) {
		if err == nil || m.store.count("") != objects {
			m.Errorf("prune should have refused: %+v, %v", done, err)
		}
		return
	}
	m.must(err)
	m.tally["backups pruned"] += len(done.Backups)
	m.tally["packs pruned"] += len(done.Packs)
	entries = m.list()
	for i, at := range times {
		listed := slices.ContainsFunc(entries, func(e backup.Entry) bool {
			return e.Problem == nil && (at.Equal(e.Manifest.Time) || at.After(e.Manifest.Time) && !at.After(e.Until))
		})
		lost := func(margin time.Duration) bool {
			return slices.ContainsFunc(done.Lost["c"], func(in backup.Interval) bool { return at.Sub(in.From) >= margin && in.To.Sub(at) >= margin })
		}
		switch {
		case listed && lost(1):
			m.Errorf("%s is reported as lost but is still restorable", at)
		case listed:
		case i == len(times)-1 || time.Since(at) <= keep.Within:
			m.Errorf("%+v lost %s", keep, at)
		case !lost(0) && !slices.ContainsFunc(done.Backups, func(b *backup.Manifest) bool { return b.Time.Equal(at) }):
			m.Errorf("%s was lost without a report: %v", at, done.Lost)
		}
	}
}
