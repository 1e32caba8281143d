package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestPruneKeepsEveryTimeOfThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 1), t.TempDir()
		for range 2 {
			s.kvctl("backup", "create", "--to", dir)
			time.Sleep(time.Second)
		}
		for policy, want := range map[string]int{
			"--keep 7d": 0, "--keep 7d,4w,6m": 0, "--keep 6m": 0, "--keep-within 7d --keep 4w,6m": 0,
			"--keep-daily 7": 1, "--keep-weekly 4 --keep-monthly 6": 1,
		} {
			removed := s.kvctl(append([]string{"backup", "prune", "--from", dir, "--dry-run"}, strings.Fields(policy)...)...)
			if got := len(strings.Fields(removed)); got != want {
				t.Errorf("%s removes %d of two backups of one day, want %d", policy, got, want)
			}
		}
	})
}

func TestAScheduleKeepsTheValuesOfOmittedFlags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.run(t.Context(), exit.Usage, "", "backup", "schedule", "set", "--every", "2h")
		for _, step := range []struct{ flags, want string }{
			{"--to /a --keep 12h --continuous --changes-every 2s --rate 1MiB", "{/a 3600 43200 true 2 1048576 false}"},
			{"--to /a --every 2h", "{/a 7200 43200 true 2 1048576 false}"},
			{"--rate default", "{/a 7200 43200 true 2 67108864 true}"},
			{"--continuous=false --keep forever", "{/a 7200 0 false 0 67108864 true}"},
			{"--to /a --keep 1d --continuous --changes-every 2s --rate 0", "{/a 7200 86400 true 2 0 false}"},
			{"--to=/a --every=1h --keep= --continuous=true --changes-every=0 --rate=default", "{/a 3600 0 true 0 67108864 true}"}, // as the chart does
		} {
			s.kvctl(strings.Fields("backup schedule set " + step.flags)...)
			time.Sleep(5 * time.Second)
			var got struct {
				Location     string
				Every        int `json:"every_s"`
				Keep         int `json:"keep_s"`
				Continuous   bool
				ChangesEvery int `json:"changes_every_s"`
				Rate         int
				PerNode      bool `json:"rate_per_node"`
			}
			s.must(nil, json.Unmarshal([]byte(s.kvctl("backup", "schedule", "show", "-o", "json")), &got))
			if fmt.Sprint(got) != step.want {
				t.Errorf("after %s, the schedule is %v, want %s", step.flags, got, step.want)
			}
		}
	})
}

func TestScheduleShowFailsWhileBackupsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Backups: inDirectories}), t.TempDir()
		s.kvctl("backup", "schedule", "set", "--to", dir, "--every", "10s")
		show := func(code int) {
			t.Helper()
			time.Sleep(15 * time.Second)
			s.run(t.Context(), code, "", "backup", "schedule", "show")
			synctest.Wait()
		}
		show(exit.OK)
		markers := filepath.Join(dir, "writers")
		s.must(nil, os.RemoveAll(markers))
		s.must(nil, os.WriteFile(markers, nil, 0o600)) // each backup needs this directory
		show(exit.Unhealthy)
		s.must(nil, os.Remove(markers))
		show(exit.OK)
	})
}

func (s site) wantKey(dir, want string) {
	s.Helper()
	newest, err := backup.Find(s.Context(), locations.Dir(dir), "")
	s.must(nil, err)
	if newest.ToKey != want {
		s.Errorf("the backup is encrypted for %q, want %q", newest.ToKey, want)
	}
}

// wantKeyInNewLocations checks every way of making a backup.
func (s site) wantKeyInNewLocations(want string) {
	s.Helper()
	for _, command := range []string{"create", "create --on-nodes", "schedule set"} {
		dir := s.TempDir()
		s.kvctl(append(strings.Fields("backup "+command), "--to", dir)...)
		time.Sleep(5 * time.Second)
		s.wantKey(dir, want)
	}
	s.kvctl("backup", "schedule", "remove")
	dir := s.TempDir()
	s.follow(exit.OK, dir)()
	s.wantKey(dir, want)
}

func TestAClusterKeepsItsBackupKeysUntilTheyAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Backups: inDirectories})
		first, second := t.TempDir(), t.TempDir()
		_, key := s.newBackupKey()
		s.kvctl("backup", "create", "--to", first, "--to-key", key)
		s.run(t.Context(), exit.Usage, "", "settings", "reset", "backup-keys")
		s.wantKeyInNewLocations(key)

		_, other := s.newBackupKey()
		s.follow(exit.OK, second, "--to-key", other)()
		s.wantKeyInNewLocations(other)
		s.kvctl("backup", "create", "--to", first)
		s.wantKey(first, key) // a location keeps its own

		s.kvctl("backup", "create", "--to", second, "--no-encryption")
		s.wantKeyInNewLocations("")
	})
}

// The original cluster has its key only in the environment.
func TestARestoredClusterInheritsTheBackupKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Backups: inDirectories})
		dir, running := t.TempDir(), t.TempDir()
		private, key := to.newBackupKey()
		keyFile := filepath.Join(t.TempDir(), "key")
		to.must(nil, os.WriteFile(keyFile, fmt.Append(nil, private[0]), 0o600))
		from := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Backups: func(i int) backupjob.Environment {
			return backupjob.Environment{Open: inDirectories(i).Open, ToKey: key}
		}})
		from.kvctl("put", "secret", "value")
		from.kvctl("backup", "create", "--to", dir, "--on-nodes")

		to.kvctl("backup", "schedule", "set", "--to", running, "--continuous", "--every", "10s")
		time.Sleep(5 * time.Second)
		to.kvctl("backup", "restore", "--from", dir, "--key-file", keyFile, "--no-settings")
		time.Sleep(30 * time.Second)
		to.kvctl("backup", "schedule", "remove")
		to.wantKey(running, key)
		packs, err := filepath.Glob(filepath.Join(running, "packs", "*"))
		to.must(nil, err)
		for _, name := range packs {
			if data, _ := os.ReadFile(name); strings.Contains(string(data), "secret") {
				t.Errorf("the schedule that was already running has written %s in plaintext", name)
			}
		}
		to.wantKeyInNewLocations(key)
	})
}

func TestARestoreOfOldDataInheritsTheNewestBackupKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, dir := newSite(t, 1), t.TempDir()
		private, key := from.newBackupKey()
		keyFile := filepath.Join(t.TempDir(), "key")
		from.must(nil, os.WriteFile(keyFile, fmt.Append(nil, private[0]), 0o600))
		from.kvctl("backup", "create", "--to", dir)
		plaintext := from.newestBackup(dir)
		time.Sleep(time.Minute)
		from.kvctl("backup", "create", "--to", dir, "--to-key", key)

		to := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Backups: inDirectories})
		to.kvctl("backup", "restore", "--from", dir, "--key-file", keyFile, "--id", plaintext)
		to.wantKeyInNewLocations(key)
	})
}
