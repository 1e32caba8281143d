package cli

import (
	"fmt"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// tornTransactions is the warning for a data shard that loses writes in a repair.
const tornTransactions = "warning: a cross-shard transaction may be left partly applied, because the other shards keep their part of it; " +
	"check data that must agree across shards (docs/operate/repair.md)"

// printLocks prints a table of the shards that have unfinished cross-shard transactions, if any do.
func printLocks(out *output.Printer, shards []health.Shard) error {
	var rows []string
	for _, shard := range shards {
		l := shard.Locks
		if l == nil {
			continue
		}
		age, home := "-", "-"
		if l.Keys > 0 {
			age = fmt.Sprintf("%.3f s", l.OldestAge)
		}
		if l.WaitsFor != 0 {
			home = fmt.Sprint("shard ", l.WaitsFor)
		}
		rows = append(rows, output.Fields(shard.ID, l.Transactions, l.Keys, age, home))
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(out.Stdout)
	return out.Table("SHARD\tOPEN TRANSACTIONS\tLOCKED KEYS\tOLDEST LOCK\tWAITS FOR", rows)
}
