package kvserver

import (
	"cmp"
	"math"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// This file sends the pages of a scan as its client asks for them. Such a scan gives up its place after
// the first page, because its caller may be waiting for another scan (docs/design/snapshots.md).

const (
	maxPacedScans = 2048
	// pacedOverhead is about the memory of a waiting call and its iterators.
	pacedOverhead = 64 << 10
	pageGrowth    = 8
)

func (n *nodeScan) sendPaced(pages *pager, r *kvv1.NodeScanRequest) error {
	size := scan.Bounds{Items: int(min(r.FirstPageItems, pageItems)), Bytes: int(min(cmp.Or(r.FirstPageBytes, pageBytes), pageBytes))}
	if _, err := pages.sendPage(size); err != nil || pages.done {
		return err
	}
	if err := n.call.becomePaced(); err != nil {
		return err
	}
	pages.held += pacedOverhead
	if err := n.call.setMemory(n.call.charge + pacedOverhead); err != nil {
		return err
	}
	pages.turns = n.call.server.pacedTurns
	for {
		next, err := n.receive()
		if err != nil {
			return err
		}
		if next.GetStop() {
			pages.countCost()
			n.keepOpen = n.keepOpen && n.call.server.hasRoomForIdleStream()
			return nil
		}
		for range cmp.Or(next.GetMorePages(), math.MaxUint32) {
			size = scan.Bounds{Items: min(size.Items*pageGrowth, pageItems), Bytes: min(size.Bytes*pageGrowth, pageBytes)}
			if _, err := pages.sendPage(size); err != nil || pages.done {
				return err
			}
		}
	}
}

// becomePaced leaves most of the memory to the scans that the waiting ones may depend on.
func (call *serverStream) becomePaced() error {
	s, most := call.server, maxPacedScans
	own := call.usage.Memory(s.memory)
	if int64(s.memory.InUse()) > s.memory.Limit()/2 || own.ShareLimit() > 0 && int64(own.InUse()) > own.ShareLimit()/2 {
		most = s.limits.MaxScans
	}
	if err := s.enterServerStream(pacedScanStream, most); err != nil {
		return err
	}
	s.leaveServerStream(scanStream)
	call.paced = true
	return nil
}
