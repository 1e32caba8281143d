package console

import (
	"fmt"

	"github.com/ringfort/ringfort/cluster/health"
)

// shownFaults bounds the faulty links that are listed for one node.
const shownFaults = 4

// linkRow describes the links from one node to all others.
type linkRow struct {
	Name      string
	Reachable bool
	Up, Total int
	RoundTrip string // the longest; empty if the node reports none
	Failures  uint64
	Faults    []linkFault
	More      int // faults that are not listed
}

type linkFault struct {
	State  badge
	Detail string
}

func newLinkRow(n health.Node) linkRow {
	row := linkRow{Name: n.Name, Reachable: n.Reachable, Up: int(n.Links), Total: int(n.Links) + len(n.Broken), Failures: n.LinkFailures}
	if n.RoundTrip > 0 {
		row.RoundTrip = milliseconds(n.RoundTrip)
	}
	for _, l := range n.Broken {
		row.add(badge{bad, "Down to " + l.Node}, l.Cause)
	}
	for _, l := range n.Impaired {
		if l.Slow {
			row.add(badge{warning, "Slow to " + l.Node}, milliseconds(l.RoundTrip)+" on average, "+milliseconds(l.ShortestRoundTrip)+" at best")
		}
		if l.GossipBlocked {
			row.add(badge{warning, "No gossip from " + l.Node}, "")
		}
	}
	return row
}

func (r *linkRow) add(state badge, detail string) {
	if len(r.Faults) == shownFaults {
		r.More++
		return
	}
	r.Faults = append(r.Faults, linkFault{state, detail})
}

func milliseconds(seconds float64) string { return fmt.Sprintf("%.1f ms", seconds*1000) }
