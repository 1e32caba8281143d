package traffic

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// runID identifies one process of a node.
type runID struct {
	node    shardmap.NodeID
	started uint64
}

func idOf(run *adminv1.HistoryRun) runID {
	return runID{shardmap.NodeID(run.GetNodeId()), run.GetStartedUs()}
}

// expired reports whether a run ended too long ago to be shown. One that a wrong clock has put far into
// the future counts too, because it would otherwise be kept until then.
func expired(run *adminv1.HistoryRun, now uint64) bool {
	return run.GetEndUs()+micros(keptSeconds) <= now || run.GetEndUs() > now+micros(keptSeconds)
}

// archive holds copies of the histories of other processes. Responses share their runs, points and
// columns with it, so those are replaced and never modified.
type archive struct {
	mu     sync.Mutex
	copies map[runID]*adminv1.HistoryResponse
}

// store extends the copy of a run. The report replaces the part that it overlaps.
func (a *archive) store(report *adminv1.HistoryResponse) {
	if len(report.Points) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	id := idOf(report.Run)
	h := after(a.copies[id], report.Run.EndUs-micros(keptSeconds))
	h.Points = slices.DeleteFunc(h.Points, func(p *adminv1.HistoryPoint) bool { return p.UnixUs >= report.Points[0].UnixUs })
	if len(report.Heat) > 0 {
		h.Heat = slices.DeleteFunc(h.Heat, func(c *adminv1.HeatColumn) bool { return c.UnixUs >= report.Heat[0].UnixUs })
	}
	h.Run, h.Points, h.Heat = report.Run, append(h.Points, report.Points...), append(h.Heat, report.Heat...)
	a.copies[id] = h
}

// after returns the intervals of a history that end after a time.
func after(h *adminv1.HistoryResponse, from uint64) *adminv1.HistoryResponse {
	return &adminv1.HistoryResponse{
		Run:    h.GetRun(),
		Points: slices.DeleteFunc(slices.Clone(h.GetPoints()), func(p *adminv1.HistoryPoint) bool { return p.UnixUs <= from }),
		Heat:   slices.DeleteFunc(slices.Clone(h.GetHeat()), func(c *adminv1.HeatColumn) bool { return c.UnixUs+micros(heatSeconds) <= from }),
	}
}

// prune marks the runs of nodes that have left the cluster, and drops the runs that have expired. One that
// precedes a long outage of a neighbor stays until that outage has expired, since it shows the gap.
func (a *archive) prune(members []shardmap.Node, neighbors []shardmap.NodeID, now uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	oldest := now - micros(keptSeconds)
	lastStart := make(map[shardmap.NodeID]uint64) // before oldest
	for id := range a.copies {
		if id.started <= oldest {
			lastStart[id.node] = max(lastStart[id.node], id.started)
		}
	}
	for id, h := range a.copies {
		if h.Run.RemovedUs == 0 && indexOf(members, id.node) < 0 {
			h.Run = proto.CloneOf(h.Run)
			h.Run.RemovedUs = now - now%micros(pointSeconds)
		}
		showsGap := id.started == lastStart[id.node] && (slices.Contains(neighbors, id.node) || h.Run.RemovedUs > oldest)
		if expired(h.Run, now) && !showsGap {
			delete(a.copies, id)
		}
	}
}

func (a *archive) runs() (runs []*adminv1.HistoryRun) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, h := range a.copies {
		runs = append(runs, h.Run)
	}
	return runs
}

// read returns what the copies of some runs have after a time. A run that is named twice is returned once.
func (a *archive) read(runs []*adminv1.HistoryRun, from uint64) (copies []*adminv1.HistoryResponse) {
	wanted := make(map[runID]bool)
	for _, run := range runs {
		wanted[idOf(run)] = true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, h := range a.copies {
		if wanted[id] {
			copies = append(copies, after(h, min(from, h.Run.EndUs-1))) // The last point shows where a gap began.
		}
	}
	return copies
}
