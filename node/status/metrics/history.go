package metrics

import (
	"maps"
	"math"
	"slices"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/history/backfill"
	"github.com/ringfort/ringfort/raftstore/history/keeper"
)

type historyFigures struct {
	keeper.Status
	fetch backfill.Stats
}

func addHistory(b *catalog, from Sources) {
	s := section(b, "Change history", "The files from which watches and continuous backups resume.",
		one(from.Store, func(store *raftstore.Store) historyFigures {
			return historyFigures{store.Keeper().Status(), store.Keeper().Backfill().Stats()}
		}))
	s.gauge("ringfort_history_reach_seconds",
		"How far back this node has all changes of all its replicas, at most --history-keep; absent if it keeps none.",
		"A consumer that is away for longer may have to start again. Other nodes may reach further.",
		func(h historyFigures) float64 {
			if len(h.Reach) == 0 {
				return math.NaN()
			}
			return slices.Min(slices.Collect(maps.Values(h.Reach))).Seconds()
		})
	s.gauge("ringfort_history_bytes", "Size of the history files.", "",
		func(h historyFigures) float64 { return float64(h.Bytes) })
	s.gauge("ringfort_history_limited", "1 while --history-bytes or disk space makes the node delete changes early.",
		"kvctl cluster status says which.",
		func(h historyFigures) float64 { return truth(h.LimitedBy != "") })
	s.counter("ringfort_history_written_bytes_total", "Bytes written to history files, including fetched ones.",
		"Its rate times --history-keep is the space that the whole history needs.",
		func(h historyFigures) float64 { return float64(h.Written) })
	s.counter("ringfort_history_read_bytes_total", "Bytes read from history files, for watches and for other nodes.", "",
		func(h historyFigures) float64 { return float64(h.Read) })
	s.counter("ringfort_history_failures_total", "Failed operations on history files.",
		"If it rises, check the disk. Keys are not affected.",
		func(h historyFigures) float64 { return float64(h.Failures) })
	s.counter("ringfort_history_damaged_files_total", "History files in which a read found damage.",
		"Any increase points to a faulty disk. The node fetches the lost part from other replicas.",
		func(h historyFigures) float64 { return float64(h.Damaged) })
	s.counter("ringfort_history_fetched_bytes_total", "Bytes of history received from other nodes.", "",
		func(h historyFigures) float64 { return float64(h.fetch.FetchedBytes) })
	s.counter("ringfort_history_fetch_failures_total", "Failed attempts to fetch history, which are retried.", "",
		func(h historyFigures) float64 { return float64(h.fetch.Failures) })
}
