package released

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// checkSetAside exports the write that a quorum recovery gave up.
func checkSetAside(t *testing.T, c *harness.Cluster) {
	var list struct{ Replicas []struct{ Replica int } }
	c.JSON(&list, "shard", "set-aside", "list")
	if len(list.Replicas) != 2 {
		t.Fatalf("the set-aside replicas are %v, want two", list.Replicas)
	}
	for _, r := range list.Replicas {
		c.Kvctl("shard", "set-aside", "export", fmt.Sprint(r.Replica)).Wants(t, "only in the set-aside replicas", "user/60", "workers")
	}
}

// A node would delete the recorded files for their age, so this test opens them with a clock of their time.
func TestHistoryFilesAreReadable(t *testing.T) {
	for _, name := range []string{"testdata/level5/one", "testdata/level9/one"} { // only the second is compressed
		if got, want := historyOf(t, name, "user/01"), []string{"name 01 ü", "changed"}; !slices.Equal(got, want) {
			t.Errorf("%s: the history of user/01 is %q, want %q", name, got, want)
		}
		if got := historyOf(t, name, "large"); !slices.Equal(got, []string{strings.Repeat("v", 50000)}) {
			t.Errorf("%s: the history of large is %.20q", name, got)
		}
	}
}

// historyOf returns all values that a key of a recording has had.
func historyOf(t *testing.T, name, key string) (values []string) {
	var last struct {
		Key     string
		Version uint64
	}
	for items := json.NewDecoder(strings.NewReader(readFile(t, name+".ndjson"))); last.Key != key; {
		harness.Check(t, items.Decode(&last))
	}
	files, err := history.Open(history.Options{
		FS: vfs.Default, Dir: filepath.Join(unpacked(t, name+".tar.gz"), "n1/data/store/history"), Logger: slog.Default(),
		Limits: func() history.Limits { return history.Limits{Keep: time.Hour, Bytes: 1 << 30} },
		Now:    func(shardmap.Arc) uint64 { return last.Version },
	})
	harness.Check(t, err)
	defer files.Close()

	slot := shardmap.SlotOf([]byte(key))
	query := history.Query{
		Span:   history.Span{Slots: shardmap.Arc{From: slot, To: slot + 1}, UpTo: last.Version},
		Ranges: []history.Range{{From: key, To: key + "\x00"}},
	}
	for query.After < query.UpTo {
		page, err := files.Read(t.Context(), query)
		harness.Check(t, err)
		for _, change := range page.Changes {
			values = append(values, string(change.Value))
		}
		query.After = page.UpTo
	}
	return values
}
