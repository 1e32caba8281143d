package backup_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/writing"
)

// followBy records by the cluster's clock: that of a majority, or of a single node with a schedule.
// set changes its error, which the store shares if it is a local disk.
func (w *world) followBy(majority, localDisk bool) (set func(time.Duration)) {
	var off atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(off.Load())) }
	store := watchedPuts{w.store, func(name string, data []byte) error {
		err := w.store.Put(w.Context(), name, data)
		if localDisk {
			w.store.each(name, func(o *storedObject) { o.Modified, o.OnDisk = now(), true })
		}
		return err
	}}
	o := recording.FollowOptions{
		Options: writing.Options{Scheduled: !majority}, ClusterID: "c", Every: 25 * time.Second,
		Now: now, Sync: func(context.Context) bool { return majority },
	}
	ctx, cancel := context.WithCancel(w.Context())
	done := make(chan error, 1)
	go func() { done <- recording.FollowFeed(ctx, w.cluster, w.cluster, store, o) }()
	w.stop = func() error { w.stop = nil; cancel(); return <-done }
	w.pass(0)
	return func(by time.Duration) { off.Store(int64(by)) }
}

// eachCorrectedClock records writes before, while and after the clock of the cluster is wrong. It passes
// a time after each write to the test.
func eachCorrectedClock(t *testing.T, by time.Duration, test func(w *world, store string, times []time.Time)) {
	for _, majority := range []bool{false, true} {
		for _, store := range []string{"bucket", "local disk", "copy"} {
			t.Run(fmt.Sprint(store, " majority=", majority), func(t *testing.T) {
				inWorld(t, 1, func(w *world) {
					set := w.followBy(majority, store == "local disk")
					var times []time.Time
					for _, off := range []time.Duration{0, by, by, 0, 0} {
						set(off)
						w.cluster.lead = max(w.cluster.lead, off)
						w.write(1)
						times = append(times, time.Now())
						w.pass(0)
					}
					w.must(w.stop())
					if store == "copy" {
						w.store.each("", func(o *storedObject) { o.Modified = time.Now().Add(backup.Year) })
					}
					test(w, store, times)
				})
			})
		}
	}
}

func TestBS9_VersionsThatStayAheadRestoreNothingStaleSilently(t *testing.T) {
	eachCorrectedClock(t, day, func(w *world, store string, times []time.Time) {
		if _, err := w.find(time.Now().Add(time.Hour)); !errors.As(err, new(*backup.GapError)) {
			w.Errorf("a restore of the future returned %v", err)
		}
		p, err := w.find(backup.Latest)
		if w.must(err); p.Spread() > time.Minute || p.Until.After(time.Now()) || !p.VersionsAhead() {
			w.Errorf("the latest time is %s, with shards %s apart", p.Until, p.Spread())
		}
		w.restores(backup.Latest, nil)
		w.restores(times[0], nil)
		wantWarning := func(at, state time.Time) {
			w.Helper()
			p, err := w.find(at)
			w.must(err)
			lead, since := p.Lead()
			if (day-lead).Abs() > 10*time.Minute || since.After(state) || state.Sub(since) > time.Minute+backup.ClocksApart {
				w.Errorf("at %s: a lead of %s since %s, want about a day since %s", at, lead, since, state)
			}
			w.yields(p, state.Add(day), nil)
		}
		for _, at := range times[1:] {
			if store != "bucket" {
				wantWarning(at, times[0])
				continue
			}
			p, err = w.find(at)
			w.must(err)
			w.yields(p, at.Add(day), nil)
		}
		if store == "bucket" {
			if lead, _ := p.Lead(); lead != 0 {
				w.Errorf("an exact restore has a lead of %s", lead)
			}
			wantWarning(times[4].Add(-time.Minute+time.Second), times[3]) // before the write's segment
		}
	})
}

func TestBS9_ASlowClusterClockRestoresNoLaterChange(t *testing.T) {
	eachCorrectedClock(t, -day, func(w *world, _ string, times []time.Time) {
		w.restoresEachChangeSince(times[0].Add(-2 * time.Minute))
	})
}

// A node and its disk have one clock. An error that lasts longer than its size makes it pass some times twice.
func TestBS9_ALocalDiskDoesNotConfirmASlowClock(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		set, began := w.followBy(false, true), time.Now()
		for _, off := range []time.Duration{0, -5 * time.Minute, 0} {
			set(off)
			for range 10 {
				w.write(1)
			}
		}
		w.pass(0)
		w.must(w.stop())
		w.restoresEachChangeSince(began)
	})
}
