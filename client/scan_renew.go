package client

import (
	"context"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/wake"
)

// This file renews the snapshots of running scans, however slow their loops are, and releases them
// afterward (RG10). One request serves all scans of a node, and no scan waits for it.

const (
	// renewalPeriod is half of the shortest time for which a stopping node waits for an idle snapshot.
	renewalPeriod  = 500 * time.Millisecond
	renewalTimeout = 2 * time.Second
	// renewalBatch keeps the snapshots of ended scans from displacing others at the node's limit.
	renewalBatch = 64
)

// snapshotUse is a reason to name a snapshot in a request to its node.
type snapshotUse struct {
	id      uint64
	reader  context.Context // renews it until that ends; nil for a single request
	release bool            // once the reader has ended
}

// snapshotUses are those of one node. A goroutine runs while there are any.
type snapshotUses struct {
	mu    sync.Mutex
	all   map[snapshotUse]struct{} // nil without the goroutine
	added int                      // since the last request
	full  chan struct{}
}

func (n *conn) noteUse(use snapshotUse) {
	u := &n.snapshots
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		if !n.client.spawn(n.updateSnapshots) {
			return
		}
		u.all, u.full = make(map[snapshotUse]struct{}), make(chan struct{}, 1)
	}
	if _, known := u.all[use]; !known {
		u.all[use] = struct{}{}
		u.added++
	}
	if u.added >= renewalBatch {
		wake.Up(u.full)
	}
}

// updateSnapshots ignores failures, because the next renewal may succeed, and snapshots also expire.
func (n *conn) updateSnapshots() {
	for full := n.snapshots.continues(); full != nil; full = n.snapshots.continues() {
		select {
		case <-time.After(renewalPeriod):
		case <-full:
		case <-n.ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(n.ctx, renewalTimeout)
		n.sendUses(ctx)
		cancel()
	}
}

func (n *conn) sendUses(ctx context.Context) {
	req := n.snapshots.nextRequest()
	if len(req.Renew)+len(req.Release) == 0 {
		return
	}
	if service, err := n.awaitReady(ctx); err == nil {
		_, _ = kvv1.NewSnapshotsClient(service.channel).Update(ctx, req)
	}
}

// sendLastUses comes before the client closes. Its snapshots would otherwise delay a stop or a purge.
func (c *Client) sendLastUses() {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotReleaseTimeout)
	defer cancel()
	for _, n := range *c.topology.all.Load() {
		n.sendUses(ctx)
	}
}

// continues returns the channel that announces a full batch, or nil if the goroutine must end.
func (u *snapshotUses) continues() <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.all) == 0 {
		u.all, u.full = nil, nil
	}
	return u.full
}

func (u *snapshotUses) nextRequest() *kvv1.SnapshotUpdateRequest {
	u.mu.Lock()
	defer u.mu.Unlock()
	req := new(kvv1.SnapshotUpdateRequest)
	for use := range u.all {
		reading := use.reader != nil && use.reader.Err() == nil
		switch {
		case reading, use.reader == nil && !use.release:
			req.Renew = append(req.Renew, use.id)
		case use.release:
			req.Release = append(req.Release, use.id)
		}
		if !reading {
			delete(u.all, use)
		}
	}
	u.added = 0
	return req
}

// noteUses is noteUse for each of the snapshots.
func (c *Client) noteUses(kept []keptSnapshot, use snapshotUse) {
	for _, k := range kept {
		if n := c.keeperOf(k); n != nil {
			use.id = k.id
			n.noteUse(use)
		}
	}
}
