package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds and releases the snapshots that nodes keep for a reader (docs/design/snapshots.md).

const (
	// nodePrefixBytes of a node's ID keep a token short. The wrong node would only lack the snapshot.
	nodePrefixBytes = 8
	// snapshotReleaseTimeout is short, because snapshots also expire.
	snapshotReleaseTimeout = 100 * time.Millisecond
)

// keptSnapshot names a snapshot on a node.
type keptSnapshot struct {
	node  string // the beginning of its ID
	id    uint64
	slots []shardmap.Arc
}

func (k keptSnapshot) has(slot shardmap.Slot) bool {
	return slices.ContainsFunc(k.slots, func(arc shardmap.Arc) bool { return arc.Contains(slot) })
}

// keeperOf returns nil if the node has left the cluster.
func (c *Client) keeperOf(k keptSnapshot) *conn {
	for _, n := range *c.topology.all.Load() {
		if strings.HasPrefix(string(n.name()), k.node) {
			return n
		}
	}
	return nil
}

// releaseSnapshots follows a scan that leaves no later page. It does not wait.
func (c *Client) releaseSnapshots(kept []keptSnapshot) {
	c.noteUses(kept, snapshotUse{release: true})
}

// spareSnapshots follows a last page, which its caller may still repeat.
func (c *Client) spareSnapshots(ctx context.Context, kept []keptSnapshot) {
	c.releaseBriefly(ctx, kept, true)
}

// releaseBriefly waits for no troubled node and ignores errors, because snapshots also expire.
func (c *Client) releaseBriefly(ctx context.Context, kept []keptSnapshot, ifNeeded bool) {
	kept = slices.DeleteFunc(slices.Clone(kept), func(k keptSnapshot) bool {
		n := c.keeperOf(k)
		return n == nil || !n.healthy(c.now())
	})
	if len(kept) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), snapshotReleaseTimeout)
	defer cancel()
	_ = c.sendRelease(ctx, kept, ifNeeded)
}

func (c *Client) sendRelease(ctx context.Context, kept []keptSnapshot, ifNeeded bool) error {
	errs := make([]error, len(kept))
	var calls sync.WaitGroup
	for i, k := range kept {
		if n := c.keeperOf(k); n != nil {
			calls.Go(func() { errs[i] = n.release(ctx, &kvv1.SnapshotReleaseRequest{Snapshot: k.id, IfNeeded: ifNeeded}) })
		}
	}
	calls.Wait()
	return errors.Join(errs...)
}

func (n *conn) release(ctx context.Context, req *kvv1.SnapshotReleaseRequest) error {
	service, err := n.awaitReady(ctx)
	for err != nil && n.inPhase(phaseConnecting) && clock.Sleep(ctx, callBackoff.First) == nil { // no other node will do
		service, err = n.awaitReady(ctx)
	}
	if err == nil {
		_, err = kvv1.NewSnapshotsClient(service.channel).Release(ctx, req)
	}
	if err != nil {
		return fmt.Errorf("node at %s: %w", n.endpoint, streamError(err))
	}
	return nil
}

// keptSources returns a source for each snapshot that has some of the slots, and one for the other slots.
func (s *scan) keptSources(kept []keptSnapshot, slots []shardmap.Arc, newSource func(shardmap.Arc) *scanSource) (sources []*scanSource) {
	add := func(sh share, snapshot uint64) {
		if len(sh.slots) > 0 {
			src := newSource(sh.slots[0])
			src.assign(sh)
			src.routed, src.snapshot = false, snapshot
			sources = append(sources, src)
		}
	}
	s.client.noteUses(kept, snapshotUse{reader: s.ctx})
	for _, k := range kept {
		there, elsewhere := divideSlots(slots, k.slots)
		if node := s.client.keeperOf(k); node != nil {
			add(share{node, there}, k.id)
			slots = elsewhere
		} else if len(there) > 0 {
			s.loss = lostWithNode
		}
	}
	add(share{slots: slots}, 0)
	return sources
}

// divideSlots returns the slots that are among some others, and those that are not. All lists are sorted.
func divideSlots(slots, among []shardmap.Arc) (inside, outside []shardmap.Arc) {
	for _, rest := range slots {
		for _, arc := range among {
			if !rest.Valid() || !arc.Overlaps(rest) {
				continue
			}
			if rest.From < arc.From {
				outside = appendArc(outside, shardmap.Arc{From: rest.From, To: arc.From})
			}
			inside = appendArc(inside, shardmap.Arc{From: max(rest.From, arc.From), To: min(rest.To, arc.To)})
			rest.From = arc.To
		}
		if rest.Valid() {
			outside = appendArc(outside, rest)
		}
	}
	return inside, outside
}

// startsListing reports whether the source's next view is one that the token of the scan will name. Later
// views have only the unread keys checked.
func (src *scanSource) startsListing() bool {
	return src.scan.keep != kvv1.Keep_KEEP_UNSPECIFIED && !src.started
}

// askToKeep lets a consistent scan return to its view after any interruption (RG10).
func (src *scanSource) askToKeep(req *kvv1.NodeScanRequest) {
	switch s := src.scan; {
	case src.startsListing():
		req.Keep = s.keep
	case !s.consistent:
		return
	case src.oneBatch: // the last page of the stream is not that of the source
		req.Keep = kvv1.Keep_KEEP_RANGE
	default:
		req.KeepIfUnfinished = true
	}
	req.OnBehalfOf = clienthooks.ActingUser(src.scan.ctx)
}

// noteSnapshot takes the ID in a first page. It reports whether the stream shows a snapshot that was
// opened before, and so needs no check of its own (RG6).
func (src *scanSource) noteSnapshot(p *kvv1.NodeScanPage) (known bool) {
	s, id := src.scan, p.GetSnapshot()
	known = id != 0 && id == src.snapshot
	if known {
		return true
	}
	if problem := p.GetSnapshotProblem(); problem != "" || src.snapshot != 0 {
		s.loss = lossAt(src.node, problem)
	}
	switch {
	case id == 0 && (src.startsListing() || !p.GetDone() && p.GetSnapshotProblem() != ""):
		s.notKept = &notKeptError{lossAt(src.node, p.GetSnapshotProblem()), src.node}
	case src.startsListing():
		node := string(src.node.name())
		s.kept = append(s.kept, keptSnapshot{node[:min(len(node), nodePrefixBytes)], id, slices.Clone(src.slots)})
	}
	if id != 0 && s.consistent {
		src.node.noteUse(snapshotUse{id: id, reader: s.ctx, release: !src.startsListing()})
	}
	src.snapshot = id
	return false
}
