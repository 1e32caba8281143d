package commands

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/ndjson"
	"github.com/ringfort/ringfort/node/nodetest"
)

// This file has the cells of the table of promises.

// The values are too long for the record that a namespace keeps of a current key.
var (
	olderValue = strings.Repeat("older ", 100)
	newerValue = strings.Repeat("newer ", 100)
)

// otherCluster is a seed that gives a second cluster an ID of its own.
const otherCluster = 1

// startWith returns a cluster whose application has written a value.
func (k dataKind) startWith(t *testing.T, o nodetest.Options, value string) (promiseSite, application) {
	s := k.start(t, o)
	app := s.as(owner)
	s.must(nil, app.put(value))
	return s, app
}

func (s promiseSite) state() keyState {
	s.Helper()
	state, err := s.as(owner).get()
	s.must(nil, err)
	return state
}

func (s promiseSite) wantStored(want string) {
	s.Helper()
	if got := s.state().value; got != want {
		s.Errorf("the value is %.12q, want %.12q", got, want)
	}
}

// wantCopyOf requires the value and the expiration of the original.
func (s promiseSite) wantCopyOf(want keyState) {
	s.Helper()
	if got := s.state(); got != want {
		s.Errorf("the copy is %.12q and expires at %d, want %.12q and %d", got.value, got.expires, want.value, want.expires)
	}
}

func (s promiseSite) wantGone() {
	s.Helper()
	s.wantErrorIs(client.ErrNotFound, errorOf(s.as(owner).get()))
}

func (s promiseSite) wantErrorIs(want, got error) {
	s.Helper()
	if !errors.Is(got, want) {
		s.Errorf("got the error %v, want %v", got, want)
	}
}

// exported returns the values and elements of an export of everything.
func (s promiseSite) exported(flags ...string) string {
	s.Helper()
	var values strings.Builder
	records := ndjson.NewReader(strings.NewReader(s.kvctl(append([]string{"export"}, flags...)...)))
	for {
		r, err := records.Next()
		if err == io.EOF {
			return values.String()
		}
		s.must(nil, err)
		values.Write(r.Value)
		if r.Page != nil {
			for _, e := range r.Page.Elements {
				values.Write(e.Value)
			}
		}
	}
}

// replaceStored changes a value in the state of a stopped node, and returns the number of its records.
func (s promiseSite) replaceStored(node *nodetest.Server, from, to string) (records int) {
	s.Helper()
	s.must(nil, node.EditState(func(db *pebble.DB) error {
		all, err := db.NewIter(nil)
		if err != nil {
			return err
		}
		for all.First(); all.Valid() && err == nil; all.Next() {
			if bytes.Contains(all.Value(), []byte(from)) {
				records++
				err = db.Set(all.Key(), bytes.ReplaceAll(all.Value(), []byte(from), []byte(to)), pebble.NoSync)
			}
		}
		return errors.Join(err, all.Close())
	}))
	return records
}

// Purge

func purged(t *testing.T, k dataKind) {
	s, app := k.startWith(t, nodetest.Options{Nodes: 3}, olderValue)
	s.must(nil, app.put(newerValue))
	s.must(nil, app.remove())
	if past := app.past(); !strings.Contains(past, olderValue) || !strings.Contains(past, newerValue) {
		t.Fatal("the history lacks the values before the purge")
	}
	s.kvctl("history", "purge", "--yes")
	shown := app.past() + s.exported()
	if strings.Contains(shown, olderValue) || strings.Contains(shown, newerValue) {
		t.Error("a read or an export returns a purged value")
	}
	for _, node := range s.cluster.Servers {
		node.Crash(0, nodetest.Rand(1))
		if s.replaceStored(node, olderValue, "")+s.replaceStored(node, newerValue, "") > 0 {
			t.Errorf("after a crash, %s has a purged value", node.Name)
		}
	}
}

// Export

func exportedForReaders(t *testing.T, k dataKind) {
	s, _ := k.startWith(t, nodetest.Options{}, olderValue)
	s.wantExportedFor(nodetest.Root)
	s.wantExportedFor(analyst)
}

// exportedOrRefused is for data that only an administrator or a backup user may export.
func exportedOrRefused(t *testing.T, k dataKind) {
	s, _ := k.startWith(t, nodetest.Options{}, olderValue)
	s.wantExportedFor(nodetest.Root)
	s.wantStderr(exit.Unauthenticated, "--database all", "export", s.certsFlag(analyst))
	s.wantStderr(exit.Unauthenticated, "--database all", "export", "--partial", "--level=any", s.certsFlag(analyst))
	if s.exported(s.certsFlag(analyst), "--database=all") != "" {
		t.Error("a user who may not read the data has exported it")
	}
}

func (s promiseSite) wantExportedFor(user string) {
	s.Helper()
	to := s.kind.startEmpty(s.T, nodetest.Options{Seed: otherCluster})
	to.kvctl("import", s.exportFile(s.certsFlag(user)))
	to.wantStored(olderValue)
}

func leftOutOfExports(t *testing.T, k dataKind) {
	s, _ := k.startWith(t, nodetest.Options{}, olderValue)
	if records, notes := s.outputs(t.Context(), exit.OK, "", "export"); records != "" || !strings.Contains(notes, "1 ephemeral key") {
		t.Errorf("the export has %.40q, and notes %q", records, notes)
	}
}

// Import

func importedWithoutRollback(t *testing.T, k dataKind) {
	s, app := k.startWith(t, nodetest.Options{}, olderValue)
	file, original := s.exportFile(), s.state()
	to := k.startEmpty(t, nodetest.Options{Seed: otherCluster})
	for range 2 { // an import can be repeated
		to.kvctl("import", file)
		to.wantCopyOf(original)
	}
	s.must(nil, app.put(newerValue))
	s.wantOnlyOverwriteReplaces("import", file)
	s.wantCopyOf(original)
}

func notReplacedByImports(t *testing.T, k dataKind) {
	s := k.start(t, nodetest.Options{})
	s.kvctl("put", promisedKey, olderValue)
	file := s.exportFile()
	s.must(nil, s.as(owner).put(newerValue))
	s.wantOnlyOverwriteReplaces("import", file)
}

// wantOnlyOverwriteReplaces runs a command that brings olderValue to a key that has newerValue.
func (s promiseSite) wantOnlyOverwriteReplaces(command ...string) {
	s.Helper()
	s.wantStderr(exit.Conflict, "--overwrite", command...)
	s.wantStored(newerValue)
	s.kvctl(append(command, "--if-absent")...)
	s.wantStored(newerValue)
	s.kvctl(append(command, "--overwrite")...)
	s.wantStored(olderValue)
}

// Range delete

func deletedByJobs(t *testing.T, k dataKind) {
	s, app := k.startWith(t, nodetest.Options{}, olderValue)
	s.kvctl("delete-range", "--all", "--yes", "--database=1")
	s.kvctl("delete-range", "other/", "--yes", s.databaseFlag())
	s.wantStored(olderValue)
	s.kvctl("delete-range", promisedPrefix, "--yes", s.databaseFlag())
	s.wantGone()
	s.must(nil, s.as(owner).put(newerValue))
	s.must(nil, app.removeRange())
	s.wantGone()
}

// deletedOnlyOnPurpose is for data that the permissions for all numbered databases do not cover.
func deletedOnlyOnPurpose(t *testing.T, k dataKind) {
	s, app := k.startWith(t, nodetest.Options{}, olderValue)
	s.kvctl("delete-range", "--all", "--yes")
	s.kvctl("delete-range", "--all", "--yes", "--database=all", s.certsFlag(stranger))
	s.wantStored(olderValue)
	s.must(nil, app.removeRange())
	s.wantGone()
	s.kvctl("delete-range", "--all", "--yes", "--database=all")
	if _, err := app.get(); err == nil || errors.Is(err, client.ErrNotFound) {
		t.Errorf("a deleted namespace passes for an empty one: %v", err)
	}
}

// Audit

func audited(t *testing.T, k dataKind) {
	s, app := k.startWith(t, nodetest.Options{}, olderValue)
	wantLine := func(user, call string, ok bool) {
		t.Helper()
		lines := s.cluster.Audit.Take()
		if !slices.ContainsFunc(lines, func(l nodetest.AuditLine) bool {
			inDatabase := l.Database == k.db.String() || l.Database == "" && k.db == 0
			return l.User == user && strings.HasPrefix(l.Call, call) && l.OK == ok && inDatabase && strings.HasPrefix(l.Key, promisedPrefix)
		}) {
			t.Errorf("the audit log lacks the call %q of %s: %+v", call, user, lines)
		}
	}
	s.wantErrorIs(client.ErrDenied, s.as(viewer).remove())
	wantLine(viewer, "", false)
	s.must(nil, app.removeRange())
	wantLine(owner, "delete-range", true)
}

// Quota

func limitedByPrefix(t *testing.T, k dataKind) {
	s := k.start(t, nodetest.Options{})
	s.kvctl("quota", "set", promisedPrefix, "16KiB", s.databaseFlag())
	s.wantQuota()
}

func limitedByNamespace(t *testing.T, k dataKind) {
	s := k.start(t, nodetest.Options{})
	s.kvctl("namespace", "limit", promisedNamespace, "--quota", "16KiB")
	s.wantQuota()
}

// wantQuota requires that data above 16 KiB cannot grow, and can be deleted.
func (s promiseSite) wantQuota() {
	s.Helper()
	app, large := s.as(owner), strings.Repeat("x", 20<<10)
	s.must(nil, app.put(large))
	time.Sleep(15 * time.Second) // nodes measure in the background
	s.wantErrorIs(client.ErrQuotaExceeded, app.put(large+large))
	s.wantStored(large)
	s.must(nil, app.remove())
	s.wantGone()
}

// Permissions

func guarded(t *testing.T, k dataKind) {
	s, _ := k.startWith(t, nodetest.Options{}, olderValue)
	for _, user := range []string{viewer, stranger} {
		app := s.as(user)
		s.wantErrorIs(client.ErrDenied, app.put(newerValue))
		s.wantErrorIs(client.ErrDenied, app.remove())
		s.wantErrorIs(client.ErrDenied, app.removeRange())
	}
	s.wantErrorIs(client.ErrDenied, errorOf(s.as(stranger).get()))
	if state, err := s.as(viewer).get(); state.value != olderValue {
		t.Errorf("a user who may read the value gets %.12q and %v", state.value, err)
	}
}

// Backup

// startRecorded returns a cluster whose schedule has a backup with olderValue, and then a change to newerValue.
func (k dataKind) startRecorded(t *testing.T) (s promiseSite, dir string) {
	dir = t.TempDir()
	s, app := k.startWith(t, nodetest.Options{Backups: nodetest.BackupsIn(dir)}, olderValue)
	schedule := &adminv1.BackupSchedule{Location: dir, EveryUs: 3600e6, KeepUs: 7200e6, Continuous: true, ChangesEveryUs: 1e6}
	s.must(nil, s.cluster.ScheduleBackups(t.Context(), schedule))
	time.Sleep(5 * time.Second)
	s.must(nil, app.put(newerValue))
	time.Sleep(5 * time.Second)
	return s, dir
}

// restoreNew returns a new cluster after a full restore.
func (k dataKind) restoreNew(t *testing.T, dir, flags string) promiseSite {
	to := k.startEmpty(t, nodetest.Options{Seed: otherCluster})
	to.kvctl(restoreArgs(dir, flags)...)
	return to
}

func backedUpWithChanges(t *testing.T, k dataKind) {
	s, dir := k.startRecorded(t)
	k.restoreNew(t, dir, "--id "+s.newestBackup(dir)).wantStored(olderValue)
	k.restoreNew(t, dir, "").wantStored(newerValue)
}

func leftOutOfBackups(t *testing.T, k dataKind) {
	s, dir := k.startRecorded(t)
	k.restoreNew(t, dir, "--id "+s.newestBackup(dir)).wantGone()
	k.restoreNew(t, dir, "").wantGone()
}

// Restore

func restoredByPrefix(t *testing.T, k dataKind) {
	wantRestores(t, k, "--prefix "+promisedPrefix+" --database "+k.db.String())
}

func restoredByNamespace(t *testing.T, k dataKind) {
	wantRestores(t, k, "--namespace "+promisedNamespace)
}

func wantRestores(t *testing.T, k dataKind, selection string) {
	s, app := k.startWith(t, nodetest.Options{}, olderValue)
	dir, original := t.TempDir(), s.state()
	s.kvctl("backup", "create", "--to", dir)
	k.restoreNew(t, dir, "").wantCopyOf(original)
	s.must(nil, app.put(newerValue))
	s.wantOnlyOverwriteReplaces(restoreArgs(dir, selection)...)
	s.wantCopyOf(original)
}

func notReplacedByRestores(t *testing.T, k dataKind) {
	s, dir := k.start(t, nodetest.Options{}), t.TempDir()
	s.kvctl("put", promisedKey, olderValue)
	s.kvctl("backup", "create", "--to", dir)
	s.must(nil, s.as(owner).put(newerValue))
	s.wantOnlyOverwriteReplaces(restoreArgs(dir, "--prefix "+promisedPrefix)...)
}

// Standby

// switchToStandby returns the promoted standby of a cluster, and the last state of the key in that cluster.
func (k dataKind) switchToStandby(t *testing.T) (promiseSite, keyState) {
	primary, dir := k.startRecorded(t)
	standby := k.startEmpty(t, nodetest.Options{Seed: otherCluster, Backups: nodetest.BackupsIn(dir)})
	standby.kvctl("standby", "follow", "--from", dir, "--wait")
	last := primary.state()
	primary.kvctl("standby", "demote")
	standby.kvctl("standby", "promote", "--lossless")
	return standby, last
}

func keptByStandby(t *testing.T, k dataKind) {
	promoted, last := k.switchToStandby(t)
	promoted.wantCopyOf(last)
}

func leftOutOfStandby(t *testing.T, k dataKind) {
	promoted, _ := k.switchToStandby(t)
	promoted.wantGone()
}

// Verification

// verified requires that a difference is found both among replicas, and between an export and a cluster.
func verified(t *testing.T, k dataKind) {
	s, _ := k.startWith(t, nodetest.Options{Nodes: 3}, olderValue)
	file := s.exportFile()
	s.kvctl("import", "--verify-only", file)
	s.wantDamageFound()

	// The same records with another value: only the value itself can tell the two apart.
	damaged := k.startEmpty(t, nodetest.Options{Seed: otherCluster})
	damaged.kvctl("import", file)
	damaged.damageValue(damaged.cluster.Servers[0])
	damaged.run(t.Context(), exit.Unhealthy, "", "import", "--verify-only", file)
}

func verifiedAmongReplicas(t *testing.T, k dataKind) {
	s, _ := k.startWith(t, nodetest.Options{Nodes: 3}, olderValue)
	s.wantDamageFound()
}

func (s promiseSite) wantDamageFound() {
	s.Helper()
	s.kvctl("cluster", "verify")
	s.damageValue(s.cluster.Servers[2])
	s.run(s.Context(), exit.Differ, "", "cluster", "verify")
}

// damageValue turns olderValue into newerValue on one node.
func (s promiseSite) damageValue(node *nodetest.Server) {
	s.Helper()
	s.must(nil, node.Stop())
	if s.replaceStored(node, olderValue, newerValue) == 0 {
		s.Fatalf("%s does not store the value", node.Name)
	}
	s.must(nil, node.Start())
	s.cluster.AwaitServed(s.T)
}
