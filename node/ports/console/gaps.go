package console

import (
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/ports/console/chart"
)

// listedGaps keeps a rolling restart of a large cluster from burying the charts.
const listedGaps = 4

// gaps are the periods in which the charts lack a node.
type gaps struct {
	Bands  []string // a path for each; where they overlap, the shade is darker
	Latest []gap
	More   int
}

type gap struct {
	Node     string
	From, To time.Time
	Ongoing  bool
}

func gapsOf(history *adminv1.HistoryResponse, span time.Duration, now time.Time) (all gaps) {
	axis := chart.TimeAxis{End: now, Span: span}
	for _, g := range slices.Backward(history.GetGaps()) {
		row := gap{g.NodeName, instant(g.FromUs), instant(g.ToUs), g.ToUs == history.Points[len(history.Points)-1].UnixUs}
		if now.Sub(row.To) >= span {
			continue
		}
		if all.Bands = append(all.Bands, axis.Band(row.From, row.To)); len(all.Latest) < listedGaps {
			all.Latest = append(all.Latest, row)
		} else {
			all.More++
		}
	}
	return all
}
