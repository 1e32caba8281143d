package backup_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
)

func TestAnEphemeralKeyIsRestoredAsAbsent(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		change := func(e client.Event) time.Time {
			e.Key = "service"
			w.apply(client.Changes{Events: []client.Event{e}})
			w.pass(0)
			return time.Now()
		}
		change(client.Event{Type: client.EventPut, Value: []byte("stored")})
		w.follow(writing.Options{})
		stored := time.Now()
		registered := change(client.Event{Type: client.EventPut, Value: []byte("ephemeral"), Ephemeral: true})
		withTTL := change(client.Event{Type: client.EventDeadline, Expires: time.Now().Add(1000 * time.Hour), Ephemeral: true})
		replaced := change(client.Event{Type: client.EventPut, Value: []byte("permanent")})
		w.pass(worldEvery)
		w.must(w.stop())

		for at, want := range map[time.Time]struct {
			value  string
			writes int64
		}{stored: {"stored", 0}, registered: {"", 1}, withTTL: {"", 2}, replaced: {"permanent", 2}} {
			past, err := w.find(at)
			w.must(err)
			got := newMemory(1)
			done, err := restores.Restore(w.Context(), past, w.store, nil, got, restores.RestoreOptions{})
			w.must(err)
			record, exists := got.records["service"]
			if exists != (want.value != "") || !bytes.Equal(record.GetValue(), []byte(want.value)) || done.EphemeralWrites != want.writes {
				w.Errorf("got %q among %q, without %d writes; want %+v", record.GetValue(), slices.Sorted(maps.Keys(got.records)), done.EphemeralWrites, want)
			}
		}
		if !strings.Contains(w.noted(), "the recording leaves out 2 writes of ephemeral keys") {
			w.Errorf("Follow said %q", w.noted())
		}
	})
}

// withEphemeralKeys is a cluster that leaves two ephemeral keys out of every page.
type withEphemeralKeys struct{ *memory }

func (m withEphemeralKeys) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	page, err := m.memory.Read(ctx, cut, of, after)
	page.EphemeralKeys = 2
	return page, err
}

func TestABackupCountsTheEphemeralKeysThatItLeavesOut(t *testing.T) {
	dir, m := locations.Dir(t.TempDir()), newMemory(2)
	for i := range 500 {
		_ = m.Put(t.Context(), fmt.Sprint("k", i), nil, restores.Expiry{}) // it never fails
	}
	const pages = 6
	for _, which := range []string{"a new backup", "one that reuses its shards"} {
		if _, err := writing.Create(t.Context(), withEphemeralKeys{m}, dir, writing.Options{}); err != nil {
			t.Fatal(err)
		}
		stored, err := backup.Find(t.Context(), dir, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := stored.EphemeralKeys(); got != 2*pages || m.reads != pages {
			t.Errorf("%s counts %d keys after %d pages, want %d after %d", which, got, m.reads, 2*pages, pages)
		}
	}
}
