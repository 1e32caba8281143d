package contract

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

// A transaction of 10,000 keys goes through kvctl txn, the recorded changes and a full backup.
func TestRestoresHaveALargeTransactionWholeOrNotAtAll(t *testing.T) {
	const keys = 10_000
	changes, full, file := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "txn")
	source := newOperator(newCluster(t))
	target := newOperator(harness.New(t, t.TempDir(), local.Config{Nodes: 1, Shards: 2, FirstPort: firstPort + 50}))
	source.follow(changes)
	var text []byte
	for i := range keys {
		text = fmt.Appendf(text, "put %050d %0256d\n", i, i)
	}
	harness.Check(t, os.WriteFile(file, text, 0o600))
	source.whenAvailable("txn", "--cross-slot", file)
	source.backUp(full)

	var versions []uint64
	for item, err := range source.client.Scan(t.Context(), client.All()) {
		harness.Check(t, err)
		versions = append(versions, item.Version)
	}
	last := time.UnixMicro(int64(slices.Max(versions)))
	for _, tc := range []struct {
		args []string
		want int
	}{
		{[]string{"--from", full}, keys},
		{[]string{"--from", changes, "--at", last.Format(time.RFC3339Nano)}, keys},
		{[]string{"--from", changes, "--at", last.Add(-time.Microsecond).Format(time.RFC3339Nano)}, 0},
	} {
		target.retry(exitNotFound, append([]string{"backup", "restore"}, tc.args...)...)
		if n, err := target.client.Count(t.Context(), client.All()); int(n) != tc.want || err != nil {
			t.Errorf("restore %v: %d keys, want %d: %v", tc.args, n, tc.want, err)
		}
		target.whenAvailable("delete-range", "--all", "--yes")
	}
}
