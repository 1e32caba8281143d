package client

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds and releases the snapshots that nodes keep for a reader (ADR 0104).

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

func (c *Client) keepsSnapshots() bool { return feature.KeptSnapshots.EnabledAt(c.topology.level()) }

// keeperOf returns nil if the node has left the cluster.
func (c *Client) keeperOf(k keptSnapshot) *conn {
	for _, n := range *c.topology.all.Load() {
		if strings.HasPrefix(string(n.name()), k.node) {
			return n
		}
	}
	return nil
}

func (c *Client) releaseSnapshots(ctx context.Context, kept []keptSnapshot) {
	c.sendRelease(ctx, kept, false)
}

// spareSnapshots follows a last page, which its caller may still repeat.
func (c *Client) spareSnapshots(ctx context.Context, kept []keptSnapshot) {
	c.sendRelease(ctx, kept, true)
}

func (c *Client) sendRelease(ctx context.Context, kept []keptSnapshot, ifNeeded bool) {
	if len(kept) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), snapshotReleaseTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, k := range kept {
		if n := c.keeperOf(k); n != nil && n.healthy(c.now()) {
			calls.Go(func() {
				if service, err := n.awaitReady(ctx); err == nil {
					_, _ = kvv1.NewSnapshotsClient(service.channel).Release(ctx, &kvv1.SnapshotReleaseRequest{Snapshot: k.id, IfNeeded: ifNeeded})
				}
			})
		}
	}
}

// keptSources returns a source for each snapshot that has some of the slots, and one for the other slots.
func (s *scan) keptSources(slots []shardmap.Arc) (sources []*scanSource) {
	add := func(sh share, snapshot uint64) {
		if len(sh.slots) > 0 {
			src := s.newSource(sh.slots[0])
			src.assign(sh)
			src.routed, src.snapshot = false, snapshot
			sources = append(sources, src)
		}
	}
	for _, k := range s.at.kept {
		if node := s.client.keeperOf(k); node != nil {
			var there []shardmap.Arc
			there, slots = divideSlots(slots, k.slots)
			add(share{node, there}, k.id)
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

// noteSnapshot takes the ID in a first page. It reports whether the stream shows a snapshot that was
// opened before, and so needs no check of its own (RG6).
func (src *scanSource) noteSnapshot(id uint64) (known bool) {
	known = id != 0 && id == src.snapshot
	if src.snapshot = id; id != 0 && !known {
		node := string(src.node.name())
		src.scan.kept = append(src.scan.kept, keptSnapshot{node[:min(len(node), nodePrefixBytes)], id, slices.Clone(src.slots)})
	}
	return known
}
