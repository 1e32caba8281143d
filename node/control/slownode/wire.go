package slownode

import (
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// ReportOf extracts a report from the status of a node.
func ReportOf(s *adminv1.NodeSummary) Report {
	var slow []shardmap.NodeID
	for _, l := range slices.Concat(s.GetLinksImpaired(), s.GetLinksDown()) {
		if l.GetSlow() {
			slow = append(slow, shardmap.NodeID(l.GetNodeId()))
		}
	}
	return Report{
		SlowLinks: slow,
		Pace:      Pace{Lateness: micros(s.GetPace().GetLatenessUs()), Sync: micros(s.GetPace().GetSyncUs())},
		Load:      s.GetUsage().GetCpuCores() / float64(max(1, s.GetUsage().GetCpuLimit())),
	}
}

// MarkFromProto returns the zero Mark for nil.
func MarkFromProto(m *adminv1.SlowMark) Mark {
	return Mark{
		Node: shardmap.NodeID(m.GetNodeId()), Cause: Cause(m.GetCause()), Relapses: m.GetRelapses(),
		Calm: micros(m.GetCalmUs()), Embargo: micros(m.GetEmbargoUs()),
	}
}

// Proto returns the mark as a message that replaces those with a lower sequence number.
func (m Mark) Proto(sequence uint64) *adminv1.SlowMark {
	return &adminv1.SlowMark{
		Sequence: sequence, NodeId: string(m.Node), Cause: string(m.Cause), Relapses: m.Relapses,
		CalmUs: uint64(m.Calm.Microseconds()), EmbargoUs: uint64(m.Embargo.Microseconds()),
	}
}

func micros(us uint64) time.Duration { return time.Duration(us) * time.Microsecond }
