package backup_test

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// These tests run every command on the location that a schedule leaves. They count objects, allocations and
// round trips in virtual time.

const roundTrip = 30 * time.Millisecond

// cost is the work of one command.
type cost struct {
	usage
	allocations uint64 // each step through a segment has some
	roundTrips  int    // one after the other
}

func costOf(store *agedStore, command func()) cost {
	var before, after runtime.MemStats
	store.take()
	store.roundTrip = roundTrip
	defer func() { store.roundTrip = 0 }()
	began := time.Now()
	runtime.ReadMemStats(&before)
	command()
	runtime.ReadMemStats(&after)
	return cost{store.take(), after.Mallocs - before.Mallocs, int(time.Since(began) / roundTrip)}
}

// testAge shortens a schedule, except in the soak, to a number of backups with 30 segments each.
func testAge(t *testing.T, s agedSchedule, backups int) (agedSchedule, time.Duration) {
	if testtier.Of(t) < testtier.Soak {
		s.every = 30 * s.changesEvery
		s.keep = time.Duration(backups) * s.every
	}
	return s, s.keep + s.every + s.every/2 // the oldest backup precedes the period, and pruning is not immediate
}

func eachManualSchedule(t *testing.T, test func(*testing.T, agedSchedule)) {
	for _, name := range slices.Sorted(maps.Keys(manualSchedules)) {
		if name != "daily" || testtier.Of(t) == testtier.Soak { // once shortened, it equals the hourly one
			t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, manualSchedules[name]) }) })
		}
	}
}

// wholeLocationCommands read every manifest and segment. The last two change the location.
var wholeLocationCommands = []struct {
	name string
	run  func(*aging)
}{
	{"list", func(a *aging) {
		for _, e := range a.open().Entries() {
			if e.ChangesProblem != nil {
				_, _ = backup.FirstDamage(e.ChangesProblem)
			}
		}
	}},
	{"verify", func(a *aging) {
		m, err := backup.Find(a.Context(), a.store, "")
		a.must(err)
		c := a.open()
		a.must(c.Inspect(a.Context(), c.Packs([]backup.Entry{c.Entry(m)})))
		c.Entries()
	}},
	{"verify --all --read", func(a *aging) {
		c := a.open()
		a.must(c.Read(a.Context(), c.Packs(c.Entries()), func(int) {}))
		c.Entries()
	}},
	{"prune --dry-run", func(a *aging) {
		_, err := backup.Prune(a.Context(), a.store, backup.Keep{Within: a.keep, Weeks: 4, Months: 6}, true)
		a.must(err)
	}},
	{"the schedule's pruning", func(a *aging) {
		_, err := backup.Expire(a.Context(), a.store, a.cluster, a.keep, time.Now(), true)
		a.must(err)
	}},
	{"prune", func(a *aging) {
		_, err := backup.Prune(a.Context(), a.store, backup.Keep{Last: 1, FreeNow: true}, false)
		a.must(err)
	}},
}

func (a *aging) open() *backup.Catalog {
	c, err := backup.OpenCatalog(a.Context(), a.store)
	a.must(err)
	c.ReadFates(a.Context())
	return c
}

func TestCommandsReadAnAgedLocationOnceAndConcurrently(t *testing.T) {
	eachManualSchedule(t, func(t *testing.T, s agedSchedule) {
		s, age := testAge(t, s, 20)
		a := agedLocation(t, s, age, 6)
		for _, command := range wholeLocationCommands {
			manifests, segments, packs := a.store.count(locations.ManifestPrefix), a.store.count(locations.SegmentPrefix), a.store.count(locations.PackPrefix)
			got := costOf(a.store, func() { command.run(a) })
			t.Logf("%s, on %d backups and %d segments: %+v", command.name, manifests, segments, got)
			if got.manifests > 2*manifests+a.backupsPerPruning() || got.segments > segments+locations.ObjectsAtOnce || got.packs > packs {
				t.Errorf("%s reads objects more than once", command.name)
			}
			if !strings.HasSuffix(command.name, "--read") && got.packs > 2*len(a.keys) {
				t.Errorf("%s reads more packs than those of one backup", command.name)
			}
			if got.roundTrips > 30+2*manifests+(2*segments+packs)/locations.ObjectsAtOnce {
				t.Errorf("%s waits for too many requests in a row", command.name)
			}
		}
		if left := a.store.count(locations.SegmentPrefix); left > int(s.every/s.changesEvery) {
			t.Errorf("pruning has left %d segments", left)
		}
	})
}

func (a *aging) backupsPerPruning() int { return 2 + int(day/a.every) }

func TestCommandsCostTheSumOfBackupsAndSegments(t *testing.T) {
	lose := func(prefix string, each int) func(*aging) {
		return func(a *aging) {
			for i, name := range slices.Sorted(maps.Keys(a.store.dirs[prefix])) {
				if i%each == each/2 {
					delete(a.store.dirs[prefix], name)
				}
			}
		}
	}
	for name, test := range map[string]struct {
		shards        int
		before, after func(*aging)
	}{
		"intact":                {shards: 6},
		"many shards":           {shards: testtier.Pick(t, 24, 24, 200)},
		"a gap in each hour":    {shards: 6, after: lose(locations.SegmentPrefix, 20)},
		"one wrong clock first": {shards: 6, before: func(a *aging) { a.unagreed, a.lead = true, 400*day }},
		"only the newest backup is restorable": {shards: 6, after: func(a *aging) {
			for _, e := range a.open().Entries()[:a.store.count(locations.ManifestPrefix)-1] {
				delete(a.store.dirs[locations.PackPrefix], e.Manifest.Packs()[0].Name())
			}
		}},
		"archived changes": {shards: 6, after: func(a *aging) {
			for _, p := range backup.PacksOf(a.open().History("c").Segments) {
				delete(a.store.dirs[locations.PackPrefix], p.Name())
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var allocations [2][]uint64
				for i, backups := range testtier.Pick(t, []int{10, 40}, []int{12, 48}, []int{60, 240}) {
					s := agedSchedule{every: 20 * time.Minute, changesEvery: time.Minute, keep: time.Duration(backups) * 20 * time.Minute}
					a := newAging(t, newAgedStore(), "c", s, test.shards, time.Now().Add(-s.keep))
					if test.before != nil {
						test.before(a)
					}
					if a.runFor(s.keep); test.after != nil {
						test.after(a)
					}
					for _, command := range wholeLocationCommands[:4] {
						allocations[i] = append(allocations[i], costOf(a.store, func() { command.run(a) }).allocations)
					}
				}
				for i, young := range allocations[0] {
					if old := allocations[1][i]; old > young*9/2 {
						t.Errorf("%s makes %d allocations, and %d at four times the age", wholeLocationCommands[i].name, young, old)
					}
				}
			})
		})
	}
}

func TestARestoreReadsOnlyTheSegmentsAfterItsBackup(t *testing.T) {
	eachManualSchedule(t, func(t *testing.T, s agedSchedule) {
		s, age := testAge(t, s, 100)
		a := agedLocation(t, s, age, 6)
		most := int((s.every+2*backup.SegmentMargin)/s.changesEvery) + locations.ObjectsAtOnce + 3
		for _, at := range []time.Time{time.Now().Add(-s.keep), time.Now().Add(-s.keep / 2), time.Now().Add(-2 * s.changesEvery), backup.Latest, {}} {
			restored := newMemory(1)
			got := costOf(a.store, func() {
				m, err := backup.Find(t.Context(), a.store, "")
				a.must(err)
				p := &backup.Past{Manifest: m}
				if at.IsZero() {
					_, _, err = backup.Followed(t.Context(), a.store, m)
				} else {
					p, err = backup.FindPast(t.Context(), a.store, m, at)
				}
				a.must(err)
				a.must(restores.VerifySelected(t.Context(), p, a.store, restores.Selection{}, true))
				_, err = restores.Restore(t.Context(), p, a.store, nil, restored, restores.RestoreOptions{})
				a.must(err)
			})
			if t.Logf("%v: %+v", at, got); got.segments > most || got.packs > 4*most {
				t.Errorf("a restore of %v reads %+v, and needs at most %d segments", at, got, most)
			}
			if !at.IsZero() {
				a.checkState(restored, backup.MinTime(at, a.now))
			}
		}
	})
}

// checkState checks that each key has its last write before a time.
func (a *aging) checkState(restored *memory, at time.Time) {
	a.Helper()
	cycle := time.Duration(len(a.keys)/writesPerSegment) * a.changesEvery
	for _, key := range a.keys {
		var version uint64
		_, err := fmt.Sscan(string(restored.records[key].GetValue()), &version)
		if behind := at.Sub(backup.VersionTime(version)); err != nil || behind < 0 || behind >= cycle {
			a.Errorf("%s is from %v instead of just before %v: %v", key, backup.VersionTime(version), at, err)
		}
	}
}

// continued is an aged location whose cluster goes on running.
type continued struct {
	*world
	aged *aging
}

func continueAged(t *testing.T, s agedSchedule, age time.Duration) *continued {
	a := agedLocation(t, s, age, 2)
	j := &journal{
		cutting: make(chan struct{}, 1), committing: make(chan struct{}, 1), cut: memory{id: "c", shards: 2}, grown: make(chan struct{}),
		versions: [2]uint64(a.versions), log: []client.Changes{{Version: slices.Max(a.versions), Token: a.last.To}},
	}
	return &continued{&world{T: t, cluster: j}, a}
}

// agedJob is the Schedule of a continued location.
type agedJob struct{ c *continued }

func (j agedJob) Create(ctx context.Context, o writing.Options) (*writing.Created, error) {
	return writing.Create(ctx, j.c.cluster, j.c.aged.store, o)
}
func (j agedJob) Latest() time.Time            { return j.c.aged.backedUp }
func (j agedJob) Gap(_ time.Time, text string) { j.c.Error(text) }
func (j agedJob) Context() context.Context     { return j.c.Context() }
func (agedJob) Started()                       {}
func (agedJob) Recorded(time.Time)             {}

// follow resumes the recording in a location, until the returned function is called.
func (c *continued) follow(to locations.Storage) (stop func()) {
	o := recording.FollowOptions{ClusterID: "c", Every: c.aged.changesEvery, Now: time.Now, Sync: func(context.Context) bool { return true }}
	o.Note = c.note
	if !c.aged.byKvctl {
		o.Scheduled, o.Schedule, o.InDirectory, o.AuditUnit = true, agedJob{c}, true, time.Minute
		o.Site = func() (backup.SiteInfo, *adminv1.AccessTable) { return backup.SiteInfo{}, nil }
	}
	ctx, cancel := context.WithCancel(c.Context())
	done := make(chan error, 1)
	go func() { done <- recording.FollowFeed(ctx, c.cluster, c.cluster, to, o) }()
	return func() {
		cancel()
		c.must(<-done)
	}
}

// put writes a key at once.
func (c *continued) put(value string) {
	j, key := c.cluster, c.aged.keys[0]
	j.mu.Lock()
	defer j.mu.Unlock()
	j.versions[0] = uint64(time.Now().UnixMicro())
	event := client.Event{Type: client.EventPut, Key: key, Value: []byte(value)}
	j.log = append(j.log, client.Changes{Kind: client.ChangeSet, Version: j.versions[0], Token: token(c.T, j.versions), Events: []client.Event{event}})
	close(j.grown)
	j.grown = make(chan struct{})
}

func TestFollowAndCreateReadOnlyTheNewestObjects(t *testing.T) {
	eachManualSchedule(t, func(t *testing.T, s agedSchedule) {
		s, age := testAge(t, s, 60)
		c := continueAged(t, s, age)
		store, backups := c.aged.store, c.aged.store.count(locations.ManifestPrefix)
		recent := int((s.every + backup.SegmentMargin) / s.changesEvery)
		stop := c.follow(store)
		time.Sleep(time.Second / 2)
		if started := store.take(); started.segments > recent+2*locations.ObjectsAtOnce || started.manifests > 10 {
			t.Errorf("the recording starts with %+v", started)
		}
		c.put("new")
		time.Sleep(recording.AuditEvery*time.Minute + time.Second)
		stop()
		// Besides two audits, each segment lists the backups.
		written := int(recording.AuditEvery*time.Minute/s.changesEvery) + 2
		if audits := store.take(); audits.segments > 40 || audits.examined > 4*(recent+10)+(written+6)*backups {
			t.Errorf("the audits take %+v", audits)
		}
		if c.noted() != "" {
			t.Error(c.noted())
		}
		got := costOf(store, func() {
			made, err := writing.Create(t.Context(), c.cluster, store, writing.Options{Scheduled: !s.byKvctl})
			c.must(err)
			store.take()
			c.must(made.Verify(t.Context(), store, false, func(int) {}))
		})
		if got.examined > 2 || got.names > 0 || got.roundTrips > 30 {
			t.Errorf("a backup and the schedule's check of it take %+v", got)
		}
	})
}

func TestFollowKeepsAnOlderBackupThatLeadsToItsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := agedSchedule{every: time.Hour, changesEvery: time.Minute, byKvctl: true}
		c := continueAged(t, s, 150*time.Minute)
		entries := c.aged.open().Entries()
		delete(c.aged.store.dirs[locations.PackPrefix], entries[len(entries)-1].Manifest.Packs()[0].Name())
		stop := c.follow(c.aged.store)
		time.Sleep(3 * recording.AuditEvery * time.Minute)
		stop()
		if used := c.aged.store.take(); c.noted() != "" || used.segments > 3*c.aged.store.count(locations.SegmentPrefix) {
			t.Errorf("%+v: %s", used, c.noted())
		}
	})
}

// standby polls a location as node/backup/standby does.
type standby struct {
	*continued
	tail   *restores.Tail
	cursor restores.Cursor
	value  string // the last that was applied
}

func (c *continued) newStandby() *standby {
	m, err := backup.Find(c.Context(), c.aged.store, "")
	c.must(err)
	s := &standby{continued: c, tail: restores.NewTail(c.aged.store, nil)}
	s.cursor, err = s.tail.Begin(c.Context(), m, time.Now())
	c.must(err)
	return s
}

func (s *standby) poll(promoting bool) {
	s.Helper()
	for {
		a, err := s.tail.Next(s.Context(), s.cursor, time.Now(), promoting)
		if s.must(err); a == nil {
			return
		}
		s.must(s.tail.Changes(s.Context(), &s.cursor, a, func(changes []restores.SlotChange) error {
			s.value = string(changes[len(changes)-1].GetValue())
			return nil
		}))
		if s.cursor = a.To; !a.More {
			return
		}
	}
}

func TestSB5_AStandbyPollsWithoutReadingTheDirectoryAndMissesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		schedule, age := testAge(t, manualSchedules["standby"], 50)
		c := continueAged(t, schedule, age)
		store, stale := c.aged.store, new(atomic.Bool)
		var s *standby
		start := costOf(store, func() {
			s = c.newStandby()
			s.poll(false)
		})
		if needed := int((schedule.every + 2*backup.SegmentMargin) / time.Second); start.segments > needed+100 || start.roundTrips > needed/4+20 {
			t.Errorf("the start takes %+v, and needs %d segments", start, needed)
		}
		defer c.follow(watchedPuts{store, func(name string, data []byte) error {
			if stale.Load() && strings.HasPrefix(name, backup.NewestPrefix) {
				return nil
			}
			return store.Put(t.Context(), name, data)
		}})()
		time.Sleep(2500 * time.Millisecond)
		s.poll(false)
		// step writes a key, and polls after each of some intervals.
		step := func(intervals int, promoting bool) (names int) {
			t.Helper()
			value := time.Now().String()
			c.put(value)
			for range intervals {
				time.Sleep(time.Second)
				store.take()
				s.poll(promoting)
				names += store.take().names
			}
			if s.value != value {
				t.Fatalf("the standby has %q instead of %q", s.value, value)
			}
			return names
		}
		for i := range 100 {
			if names := step(1+i%3, false); names > 0 {
				t.Fatalf("poll %d reads %d names", i, names)
			}
		}
		time.Sleep(2 * backup.NewestListed * time.Second)
		step(1, false)
		stale.Store(true)
		step(1, true)
		stale.Store(false)
		step(1, false)
		stale.Store(true)
		step(3, false)
	})
}

func TestLongReadsAndDeletesShowProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := agedLocation(t, manualSchedules["hourly"], 6*time.Hour, 2)
		var steps []string
		ctx := backup.WithProgress(t.Context(), func(what string, objects int) (func(int), func()) {
			var done atomic.Int64
			return func(n int) { done.Add(int64(n)) }, func() { steps = append(steps, fmt.Sprint(what, " ", int(done.Load()) == objects)) }
		})
		_, err := backup.Prune(ctx, a.store, backup.Keep{Last: 1}, false)
		if want := []string{"reading change segments true", "removing change segments true", "removing packs true"}; err != nil || !slices.Equal(steps, want) {
			t.Errorf("got %q, %v", steps, err)
		}
	})
}
