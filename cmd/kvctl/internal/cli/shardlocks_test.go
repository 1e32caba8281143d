package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
)

func TestLocksAreListedOnlyWhileThereAreSome(t *testing.T) {
	for name, print := range map[string]func(*output.Printer, *health.Report) error{"status": printStatus, "shards": tables.PrintShards} {
		printed := func(shards ...health.Shard) string {
			var out bytes.Buffer
			if err := print(&output.Printer{Stdout: &out}, &health.Report{Shards: shards}); err != nil {
				t.Fatal(err)
			}
			return strings.Join(strings.Fields(out.String()), " ")
		}
		without := printed(health.Shard{ID: 2}, health.Shard{ID: 3}, health.Shard{ID: 4})
		with := printed(health.Shard{ID: 2, Locks: &health.Locks{Transactions: 1}},
			health.Shard{ID: 3, Locks: &health.Locks{Keys: 7, OldestAge: 1.5, WaitsFor: 2}}, health.Shard{ID: 4})
		if want := without + " SHARD OPEN TRANSACTIONS LOCKED KEYS OLDEST LOCK WAITS FOR 2 1 0 - - 3 0 7 1.500 s shard 2"; with != want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, with, want)
		}
	}
}
