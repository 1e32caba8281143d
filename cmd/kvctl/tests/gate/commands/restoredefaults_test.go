package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
)

// recordedSite returns a cluster whose continuous schedule writes to a directory.
func recordedSite(t *testing.T) (s site, dir string) {
	dir = t.TempDir()
	s = siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Backups: nodetest.BackupsIn(dir)})
	s.must(nil, s.cluster.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: dir, EveryUs: 3600e6, KeepUs: 7200e6, Continuous: true, ChangesEveryUs: 1e6}))
	time.Sleep(10 * time.Second)
	return s, dir
}

func (s site) newestBackup(dir string) (id string) {
	m, err := backup.Find(s.Context(), locations.Dir(dir), "")
	s.must(nil, err)
	return m.ID
}

func TestAPlainRestoreTakesAllRecordedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, dir := recordedSite(t)
		source.kvctl("put", "later", "v")
		time.Sleep(5 * time.Second)
		target := newSite(t, 1)
		target.kvctl(restoreArgs(dir, "--id "+source.newestBackup(dir))...)
		target.wantLines("")
		target.kvctl(restoreArgs(dir, "")...)
		target.wantLines(`{"key":"later","value":"v"}` + "\n")
	})
}

func TestBK6_ARestoreOverwritesOnlyWhenToldTo(t *testing.T) {
	const old, newer = `{"key":"bal/1","value":"old"}` + "\n", `{"key":"bal/1","value":"newer"}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		dir, s := backedUp(t, old), newSite(t, 2)
		s.load(exit.OK, newer)
		for _, selection := range []string{"--prefix bal/", "--database 0", "--slots 0-16383"} {
			s.wantStderr(exit.Conflict, "--overwrite", restoreArgs(dir, selection)...)
		}
		s.wantStderr(exit.Usage, "--overwrite needs", restoreArgs(dir, "--overwrite")...)
		s.wantLines(newer)
		s.kvctl(restoreArgs(dir, "--prefix bal/ --overwrite")...)
		s.wantLines(old)
	})
}

func TestSkippingKeysBesideADeleteJobFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, s := backedUp(t, numberedRecords(100)), newSite(t, 1)
		s.load(exit.OK, numberedRecords(100))
		s.kvctl("delete-range", "k", "--yes", "--detach", "--rate", "1")
		s.wantStderr(exit.Conflict, "kvctl job cancel", restoreArgs(dir, "--prefix k --if-absent")...)
		s.load(exit.Conflict, numberedRecords(100), "--if-absent")
	})
}

func TestAnImportFailsOnlyForSkippedKeysThatADeleteJobCovers(t *testing.T) {
	const (
		otherKey      = `{"key":"other","value":"v"}` + "\n"
		otherDatabase = `{"db":1,"key":"k0099","value":"v"}` + "\n"
		coveredList   = `{"key":"klist","list":["x"]}` + "\n"
		coveredButNew = `{"key":"knew","value":"v"}` + "\n"
	)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.load(exit.OK, numberedRecords(100)+otherKey+otherDatabase+coveredList)
		s.kvctl("delete-range", "k", "--yes", "--detach", "--rate", "1")
		s.load(exit.OK, otherKey+otherDatabase+coveredButNew, "--if-absent")
		s.load(exit.Conflict, otherKey+coveredList, "--if-absent")
	})
}

func TestHalfARestoreIsNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, dir := recordedSite(t)
		source.start(exit.Conflict, restoreArgs(backedUp(t, numberedRecords(400)), "--rate 100")...)
		time.Sleep(10 * time.Second)
		newSite(t, 1).wantStderr(exit.NotFound, "had an unfinished restore", restoreArgs(dir, "")...)
		source.wantStderr(exit.Unhealthy, "only a part of backup", "backup", "verify", "--from", dir)
		source.wantStderr(exit.Unhealthy, "only a part of backup", "backup", "list", "--from", dir)
		source.kvctl("backup", "abandon-restore", "--keep-keys")
		time.Sleep(10 * time.Second)
		source.kvctl("backup", "verify", "--from", dir)
	})
}

func TestBK12_ARestoreTakesTheNewestUsers(t *testing.T) {
	for name, record := range map[string]func(*testing.T) (s site, dir string, stop func() string){
		"schedule": func(t *testing.T) (site, string, func() string) {
			s, dir := recordedSite(t)
			return s, dir, func() string { return "" }
		},
		"follow": func(t *testing.T) (site, string, func() string) {
			s, dir := newSite(t, 1), t.TempDir()
			return s, dir, s.follow(exit.OK, dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source, dir, stop := record(t)
				defer stop()
				source.kvctl("user", "set", "revoked", "--roles", "")
				time.Sleep(10 * time.Second)
				source.kvctl("backup", "create", "--to", dir)
				id := source.newestBackup(dir)
				time.Sleep(10 * time.Second)
				before := time.Now().Add(-5 * time.Second).Format(time.RFC3339)
				source.kvctl("user", "delete", "revoked")
				source.kvctl("user", "set", "added", "--roles", "")
				time.Sleep(20 * time.Second)
				for _, flags := range []string{"", "--id " + id, "--at " + before, "--access-only"} {
					target := newSite(t, 1)
					target.kvctl(restoreArgs(dir, flags)...)
					users := target.kvctl("user", "list")
					if strings.Contains(users, "revoked") {
						t.Errorf("with %q, a deleted user is back:\n%s", flags, users)
					}
					target.wantIn(users, "added")
				}

				source.removeNewestUsersFrom(dir)
				newSite(t, 1).wantStderr(exit.Unhealthy, "the newest users and roles are lost", restoreArgs(dir, "--id "+id)...)
				newSite(t, 1).kvctl(restoreArgs(dir, "--older-access --id "+id)...)
			})
		})
	}
}

func TestBK12_ADamagedManifestBringsNoUserBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, dir := newSite(t, 1), t.TempDir()
		source.kvctl("user", "set", "revoked", "--roles", "")
		source.kvctl("backup", "create", "--to", dir)
		older := source.newestBackup(dir)
		time.Sleep(time.Minute)
		source.kvctl("user", "delete", "revoked")
		source.kvctl("backup", "create", "--to", dir)
		source.must(nil, os.WriteFile(filepath.Join(dir, "backups", source.newestBackup(dir)+".json"), []byte("{"), 0o600))

		target := newSite(t, 1)
		target.wantStderr(exit.Unhealthy, "--older-access", restoreArgs(dir, "--id "+older)...)
		target.kvctl(restoreArgs(dir, "--older-access --id "+older)...)
		target.wantIn(target.kvctl("user", "list"), "revoked")
	})
}

func TestBK12_PruningAChangeOfUsersIsNoDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The cluster starts late in the day, because even an idle one costs CPU time.
		midnight := time.Now().Truncate(24 * time.Hour).Add(24 * time.Hour)
		time.Sleep(time.Until(midnight) - 5*time.Minute)
		source, dir := newSite(t, 1), t.TempDir()
		stop := source.follow(exit.OK, dir)
		backUpLater := func() {
			time.Sleep(20 * time.Second)
			source.kvctl("backup", "create", "--to", dir)
			source.kvctl("put", "key", time.Now().String())
			time.Sleep(20 * time.Second)
		}
		backUpLater()
		stop()
		time.Sleep(time.Until(midnight))
		stop = source.follow(exit.OK, dir)
		backUpLater()
		source.kvctl("user", "set", "added", "--roles", "")
		backUpLater()
		stop()
		source.kvctl("backup", "prune", "--from", dir, "--keep-daily", "7")

		target := newSite(t, 1)
		target.kvctl(restoreArgs(dir, "")...)
		target.wantIn(target.kvctl("user", "list"), "added")
	})
}

func (s site) removeNewestUsersFrom(dir string) {
	segments, err := filepath.Glob(filepath.Join(dir, "changes", "*.json"))
	s.must(nil, err)
	var newest string
	for _, name := range segments {
		text, err := os.ReadFile(name)
		s.must(nil, err)
		if strings.Contains(string(text), `"access":{`) {
			newest = name
		}
	}
	s.must(nil, os.Remove(newest))
}
