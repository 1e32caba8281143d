package logstore

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestTheCommitIndexIsRecorded(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := mustOpen(t, options(t, fs))
	defer mustClose(t, d)
	g := createLog(t, d, 7)
	must(t, g.StoreLogs(entries(11, 3, 5)))
	record := func(what string, index, want uint64) {
		t.Helper()
		must(t, d.RecordCommitted(map[*Group]uint64{g: index}))
		must(t, d.Retire(8, index)) // any synced write
		after := mustOpen(t, options(t, crashed(fs)))
		defer mustClose(t, after)
		if got, kept := g.Committed(), after.Group(7).Committed(); got != want || kept != want {
			t.Errorf("%s: the index is %d, and %d after a crash; want %d", what, got, kept, want)
		}
	}
	record("an entry of the log", 12, 12)
	record("a lower index", 11, 12)
	record("beyond the log", 14, 12)
	must(t, d.Retire(7, 1))
	record("after the replica was retired", 10, 0)
}
