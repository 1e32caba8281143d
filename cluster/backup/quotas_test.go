package backup_test

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/prefixquota"
)

// followQuotas records the given table with each segment, as a schedule does.
func (w *world) followQuotas(table *atomic.Value) {
	o := recording.FollowOptions{ClusterID: "c", Every: worldEvery, Now: time.Now}
	o.Note = w.note
	o.Site = func() (backup.SiteInfo, *adminv1.AccessTable) {
		settings := map[string]string{"other": "later"}
		if quotas := table.Load().(string); quotas != "" {
			settings[prefixquota.Setting] = quotas
		}
		return backup.SiteInfo{Settings: settings}, nil
	}
	ctx, cancel := context.WithCancel(w.Context())
	done := make(chan error, 1)
	go func() { done <- recording.FollowFeed(ctx, w.cluster, w.cluster, w.store, o) }()
	w.stop = func() error { w.stop = nil; cancel(); return <-done }
	w.pass(0)
}

// wantQuotas checks the settings of a time, also as another process of a shared restore gets them.
func (w *world) wantQuotas(at time.Time, want string) {
	w.Helper()
	p, err := w.find(at)
	w.must(err)
	p.Settings = map[string]string{"other": "first", prefixquota.Setting: "of the backup"}
	pin, err := p.Pin(w.Context(), w.store)
	w.must(err)
	sent, err := json.Marshal(pin)
	w.must(err)
	var received backup.Pin
	w.must(json.Unmarshal(sent, &received))
	pinned, err := received.Open(w.Context(), w.store, p.Manifest)
	w.must(err)
	for _, past := range []*backup.Past{p, pinned} {
		if got := past.SettingsToRestore(); got[prefixquota.Setting] != want || got["other"] != "first" {
			w.Errorf("at %v: got the settings %q, want the quotas %q", at, got, want)
		}
	}
}

func TestAPointInTimeHasItsOwnQuotas(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(writing.Options{})
		var table atomic.Value
		table.Store("first")
		w.followQuotas(&table)
		times := make(map[string]time.Time)
		for _, quotas := range []string{"before writes", "idle", "still idle", ""} {
			table.Store(quotas)
			if quotas == "before writes" {
				w.write(2)
			}
			times[quotas] = time.Now()
			w.pass(2 * worldEvery)
			w.wantQuotas(backup.Latest, quotas)
		}
		for quotas, at := range times {
			w.wantQuotas(at, quotas)
		}

		table.Store("before a backup")
		w.record()
		w.must(w.stop())
		w.create(writing.Options{})
		w.wantQuotas(backup.Latest, "of the backup")
		w.follow(writing.Options{}) // as kvctl does, which records no quotas
		w.record()
		w.wantQuotas(backup.Latest, "of the backup")
	})
}
