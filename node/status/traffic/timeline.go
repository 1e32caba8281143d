package traffic

import (
	"cmp"
	"slices"
	"sort"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// timeline is what is known about one node across its runs.
type timeline struct {
	id, name string
	report   *adminv1.HistoryResponse // nil if the node did not answer
	copied   []*adminv1.HistoryPoint  // of its other runs, oldest first
	removed  uint64                   // when it left the cluster, or 0
	gap      *adminv1.HistoryGap      // the latest one
}

// timelines groups histories by node. The order does not depend on which nodes have answered, so that
// sums are always rounded in the same way.
func timelines(reports, copies []*adminv1.HistoryResponse, missing []*adminv1.MissingNode) (all []*timeline) {
	byID := make(map[string]*timeline)
	of := func(id, name string) *timeline {
		if byID[id] == nil {
			byID[id] = &timeline{id: id, name: name}
			all = append(all, byID[id])
		}
		return byID[id]
	}
	for _, h := range reports {
		of(h.Run.GetNodeId(), h.Run.GetNodeName()).report = h
	}
	for _, m := range missing {
		of(m.NodeId, m.Name)
	}
	for _, h := range copies {
		t := of(h.Run.NodeId, h.Run.NodeName)
		t.copied, t.removed = append(t.copied, h.Points...), max(t.removed, h.Run.RemovedUs)
	}
	for _, t := range all {
		slices.SortFunc(t.copied, func(a, b *adminv1.HistoryPoint) int { return cmp.Compare(a.UnixUs, b.UnixUs) })
	}
	slices.SortStableFunc(all, func(a, b *timeline) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.id, b.id)) })
	return all
}

// at returns the node's latest point at a time, which is nil before its first run and after its removal.
// It also reports whether the node was a member whose figures for that time are missing.
func (t *timeline) at(at uint64) (p *adminv1.HistoryPoint, absent bool) {
	if p = latestPoint(t.report.GetPoints(), at); p != nil {
		return p, false
	}
	switch p = latestPoint(t.copied, at); {
	case p == nil:
		return nil, t.report == nil && len(t.copied) == 0
	case p.UnixUs == at:
		return p, false
	case t.removed != 0 && at >= t.removed:
		return nil, false
	}
	return p, true
}

func latestPoint(points []*adminv1.HistoryPoint, at uint64) *adminv1.HistoryPoint {
	if i := sort.Search(len(points), func(i int) bool { return points[i].UnixUs > at }); i > 0 {
		return points[i-1]
	}
	return nil
}
