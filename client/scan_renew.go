package client

import (
	"context"
	"io"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// This file keeps the snapshot of a listing from expiring while a slow loop consumes a page. The client
// reads ahead, so the node has seen the last read long before the loop asks for the next page (RG5).

// renewalPeriod is a small part of the minute for which a node keeps an idle snapshot.
const renewalPeriod = 5 * time.Second

// keepRenewing reads one key of the source's kept snapshot in each period, until the scan ends or the
// node no longer has the snapshot.
func (src *scanSource) keepRenewing() {
	if src.snapshot == 0 {
		return
	}
	s := src.scan
	node := src.node
	req := &kvv1.NodeScanRequest{
		From: []byte(s.keys.from), To: []byte(s.keys.to), Slots: arcsToProto(src.slots), Snapshot: src.snapshot,
		Level: kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE, ForCheck: true, KeysOnly: true, Limit: 1,
	}
	s.client.spawn(func() {
		ticker := time.NewTicker(renewalPeriod)
		defer ticker.Stop()
		for {
			select {
			case <-s.ctx.Done():
				return
			case <-s.client.closing:
				return
			case <-ticker.C:
			}
			if gone := node.renewSnapshot(s.ctx, req); gone {
				return
			}
		}
	})
}

// renewSnapshot ignores failures, because the next renewal may succeed, and the next page reports a loss.
func (n *conn) renewSnapshot(ctx context.Context, req *kvv1.NodeScanRequest) (gone bool) {
	ctx, cancel := context.WithTimeout(ctx, renewalPeriod)
	defer cancel()
	service, err := n.awaitReady(ctx)
	if err != nil {
		return false
	}
	stream, err := kvv1.NewRangesClient(service.channel).Scan(ctx)
	if err != nil {
		return false
	}
	if err := stream.Send(req); err != nil && err != io.EOF {
		return false
	}
	page, err := stream.Recv()
	if err != nil {
		return false
	}
	if page.GetDone() {
		_, _ = stream.Recv() // the end follows at once, and a cancellation would count as a failed scan
	}
	return page.GetSnapshot() != req.Snapshot
}
