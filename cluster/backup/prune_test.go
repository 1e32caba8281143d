package backup_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/shardmap"
)

func TestKeepIsRead(t *testing.T) {
	if k, err := backup.ParseKeep("24h,7d,4w,6m"); err != nil || k != (backup.Keep{Within: 24 * time.Hour, Days: 7, Weeks: 4, Months: 6}) {
		t.Errorf("%+v, %v", k, err)
	}
	for _, text := range []string{"", "7", "d", "0d", "-1d", "7x", "7d,", "7d,8d"} {
		if k, err := backup.ParseKeep(text); err == nil {
			t.Errorf("%q is %+v", text, k)
		}
	}
}

// A year of two backups a day: those that stay are the newest of their days, weeks and months.
func TestSurplusBackups(t *testing.T) {
	newest := time.Date(2026, 12, 23, 18, 0, 0, 0, time.UTC) // a Wednesday
	var all []*backup.Manifest
	for i := range 730 {
		all = append(all, &backup.Manifest{Time: newest.Add(-time.Duration(i) * 12 * time.Hour)})
	}
	stays := make(map[string]bool)
	for _, m := range all {
		stays[m.Time.Format("01-02 15h")] = true
	}
	for _, m := range (backup.Keep{Days: 3, Weeks: 3, Months: 3}).Surplus(all, all, newest) {
		delete(stays, m.Time.Format("01-02 15h"))
	}
	want := []string{"12-23 18h", "12-22 18h", "12-21 18h", "12-20 18h", "12-13 18h", "11-30 18h", "10-31 18h"}
	if len(stays) != len(want) {
		t.Errorf("%v stay", stays)
	}
	for _, day := range want {
		if !stays[day] {
			t.Errorf("%s is gone", day)
		}
	}
	if gone := (backup.Keep{}).Surplus(all, all, newest); len(gone) != len(all)-1 {
		t.Errorf("%d of %d go without a rule", len(gone), len(all))
	}
}

// Two clusters are backed up each night to the same place. The rules are for each of them.
func TestPruneLeavesTheOtherClustersBackups(t *testing.T) {
	night := time.Date(2026, 12, 23, 1, 0, 0, 0, time.UTC)
	storage := newObjects()
	for i := range 14 {
		m := &backup.Manifest{Format: backup.FlatFormat, ClusterID: []string{"a", "b"}[i%2], Time: night.AddDate(0, 0, -i/2), Ranges: []backup.Range{{To: shardmap.Slots}}}
		if err := m.Write(t.Context(), storage); err != nil {
			t.Fatal(err)
		}
	}
	for keep, want := range map[backup.Keep]int{{Days: 7}: 7, {Days: 3}: 3, {}: 1} {
		left := map[string]int{"a": 7, "b": 7}
		done, err := backup.Prune(t.Context(), storage, keep, true)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range done.Backups {
			left[m.ClusterID]--
		}
		if left["a"] != want || left["b"] != want {
			t.Errorf("%+v leaves %v, want %d of each", keep, left, want)
		}
	}
}

// What the last backup needs stays; what only others needed goes, once no backup under way can want it.
func TestPruneRemovesWhatNobodyNeeds(t *testing.T) {
	dir, rng, m := t.TempDir(), rand.New(rand.NewPCG(5, 6)), newMemory(2)
	m.fill(rng, 400<<10)
	create(t, m, locations.Dir(dir))
	m.records = newMemory(1).records
	m.fill(rng, 400<<10)
	create(t, m, locations.Dir(dir))
	packs := func() int {
		found, err := filepath.Glob(filepath.Join(dir, "packs", "*"))
		if err != nil {
			t.Fatal(err)
		}
		return len(found)
	}
	before := packs()
	if done, err := backup.Prune(t.Context(), locations.Dir(dir), backup.Keep{Days: 1}, false); err != nil || len(done.Backups) != 1 || packs() != before {
		t.Fatalf("%+v, %v; %d of %d young packs are left", done, err, packs(), before)
	}
	old := time.Now().Add(-backup.OrphanAge)
	found, _ := filepath.Glob(filepath.Join(dir, "packs", "*")) // the pattern is good
	for _, path := range found {
		if err := os.Chtimes(path, old, old); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := backup.Prune(t.Context(), locations.Dir(dir), backup.Keep{Days: 1}, false); err != nil || packs() >= before {
		t.Errorf("%v; %d of %d old packs are left", err, packs(), before)
	}
	same(t, restore(t, locations.Dir(dir)), m)
}
