package client

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/scanpool"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// errStop ends a scan whose loop wants nothing more.
var errStop = errors.New("stop")

// maxCollectionRepeats bounds how often a collection is read from its start. Its pages count as progress, so
// no timeout would end a scan that always fails in the same place.
const maxCollectionRepeats = 10

// scanSource is one source of a scan that merges them. It reads the slots of any number of shards through
// Ranges.Scan, from a node that has replicas of all of them. If one stream can no longer read all its
// slots, it hands some of them to new sources, which begin after the same key.
//
// If its slots are in one shard, or no such node is left, the source is routed: until its next page, it
// has one arc and follows the route of that shard, like any call.
type scanSource struct {
	scanStream
	share // its node is nil until one is chosen
	streamPlan
	routed     bool
	spread     spreadAttempt
	tried      []*conn // nodes that have failed to serve the share since the last page
	overloaded bool    // a node refused it as overloaded, since the last page
	within     string  // the collection inside which its last page has ended, or ""
	snapshot   uint64  // the kept one on the share's node, or 0
	pin        *pin    // while it waits for a node that no other can simply replace

	// Of the current stream.
	borrowed *scanpool.Stream
	pacer    *scanpool.Pacer
	versions []versionRange // of the slots that the node serves; nil before the first page

	items         []*kvv1.ScanItem // received, not yet taken
	completeItems int              // how many of them, from the first on, have their values
}

// newSource returns a routed source.
func (s *scan) newSource(arc shardmap.Arc) *scanSource {
	src := &scanSource{scanStream: s.newStream(arc.From), share: share{slots: []shardmap.Arc{arc}}, routed: true}
	if s.bySlot {
		src.lastKey = []byte(s.startAfter) // as if the scan had been interrupted there
	}
	return src
}

// sibling returns a routed source for some of this one's slots, which continues where this one is.
func (src *scanSource) sibling(arc shardmap.Arc) *scanSource {
	other := src.scan.newSource(arc)
	other.lastKey, other.started = src.lastKey, src.started
	return other
}

// splitByRoute leaves a routed source with the slots of its first route, and returns sources for the others.
func (src *scanSource) splitByRoute() (others []*scanSource) {
	parts := src.scan.client.topology.divide(src.slots[0])
	src.slots = parts[:1]
	for _, part := range parts[1:] {
		others = append(others, src.sibling(part))
	}
	return others
}

// owns reports whether the source reads a slot.
func (src *scanSource) owns(slot shardmap.Slot) bool {
	return slices.ContainsFunc(src.slots, func(arc shardmap.Arc) bool { return arc.Contains(slot) })
}

// next makes sure that there is an item to take, and returns false at the end. It passes the
// sources that it hands slots to on to also.
func (src *scanSource) next(also func([]*scanSource)) (bool, error) {
	for len(src.items) == 0 {
		if src.done {
			src.releasePlace()
			return false, nil
		}
		if _, err := src.receive(also); err != nil {
			return false, err
		}
	}
	return true, nil
}

// take returns the next item. REQUIRES: there is one.
func (src *scanSource) take() Item {
	i := src.items[0]
	src.items[0] = nil
	src.items = src.items[1:]
	src.completeItems = max(0, src.completeItems-1)
	item := itemOf(i, src.served)
	if src.scan.elements {
		item.Value = i.GetValue()
	}
	if m, ok := findRange(src.versions, shardmap.SlotOf(i.GetKey())); ok {
		item.Served.ShardVersion = m.version
	}
	return item
}

// receive gets the next page, from whichever node has it, and returns how many keys it
// counted.
func (src *scanSource) receive(also func([]*scanSource)) (counted uint64, err error) {
	*src.retry.lastProgress = src.scan.client.now() // time that a slow loop took does not count
	for {
		if err := src.open(also); err != nil || src.done {
			return 0, err
		}
		src.pinToNode()
		err = src.await(src.pin, func() (err error) {
			counted, err = src.receivePage(also)
			return err
		})
		if err == nil {
			src.unpin()
			src.settleSpread(true)
			return counted, nil
		}
		src.close()
		if err == errStaleStream {
			continue
		}
		if err := src.afterFailure(err, also); err != nil {
			return 0, err
		}
	}
}

// open begins a stream at a node that has the source's slots, unless one is open.
func (src *scanSource) open(also func([]*scanSource)) error {
	for src.stream == nil && !src.exhausted() {
		if !src.routed && src.node == nil {
			also(src.chooseNodes())
		}
		var err error
		if src.routed {
			service, _, final := src.retry.connect(src.scan.ctx)
			if final != nil {
				return src.giveUp(final, also)
			}
			also(src.splitByRoute())
			err = src.request(service)
		} else {
			if final := src.retry.ended(src.scan.ctx); final != nil {
				return final
			}
			src.pinToNode()
			err = src.beginAtNode()
		}
		if err == nil {
			return nil
		}
		if err := src.afterFailure(err, also); err != nil {
			return err
		}
	}
	return nil
}

// exhausted reports whether the source is done, which it becomes if no key can follow the last child of a listing.
func (src *scanSource) exhausted() bool {
	s := src.scan
	src.done = src.done || s.tree.pastChild(s.keys, src.lastKey, s.reverse).nothing
	return src.done
}

func (src *scanSource) close() {
	src.idle.cancel(nil)
	src.pacer.End()
	src.stream = nil
	src.scan.open = slices.DeleteFunc(src.scan.open, func(other *scanSource) bool { return other == src })
}

// afterFailure prepares the next attempt, or returns the error that ends the scan.
func (src *scanSource) afterFailure(cause error, also func([]*scanSource)) error {
	if err := src.noteInterruption(cause); err != nil {
		return err
	}
	if src.settleSpread(false) {
		return nil
	}
	s, kind := src.scan, kverr.KindOf(cause)
	if kind == kverr.Overloaded {
		if src.overloaded { // the first time a pause may be enough
			s.closeSome(src.retry.probe.try.conn)
		}
		src.overloaded = true
	}
	stays := src.staysPinned(kind)
	if src.pin != nil && src.pin.substitute != nil {
		src.moveToSubstitute(also)
		return nil
	}
	if !src.routed && !stays {
		if kind == kverr.Internal { // the damage may be this node's alone
			kind, cause = kverr.Unavailable, kverr.New(kverr.Unavailable, "%w", cause)
		}
		src.leaveNode(kind)
	}
	if err := src.retry.afterFailure(s.ctx, cause); err != nil {
		return src.giveUp(err, also)
	}
	return nil
}

// noteInterruption counts a failure inside a collection for the whole scan, since another source may take over.
func (src *scanSource) noteInterruption(cause error) error {
	s, key := src.scan, src.within
	if key == "" {
		return nil
	}
	src.within = ""
	if s.interrupted == nil {
		s.interrupted = make(map[string]int)
	}
	s.interrupted[key]++
	if s.interrupted[key] <= maxCollectionRepeats {
		return nil
	}
	return &Error{Op: s.verb.String(), Key: key, Kind: ErrUnavailable, Err: fmt.Errorf(
		"reading the collection was interrupted %d times; look at the nodes with kvctl cluster status, and retry; the last failure: %v",
		s.interrupted[key], cause)}
}

// accept takes in a page.
func (src *scanSource) accept(p *kvv1.NodeScanPage) {
	if n := len(p.GetItems()); n > 0 && src.scan.elements {
		src.within = ""
		if key := p.Items[n-1].GetKey(); !bytes.Equal(key, p.GetLast()) {
			src.within = string(key)
		}
	}
	src.advance(p.GetLast(), p.GetSeeks(), p.GetExamined())
	src.overloaded, src.tried = false, nil
	src.items, src.completeItems = p.GetItems(), len(p.GetItems())
	switch {
	case src.oneBatch && len(src.items) > 0:
		// A node is done also when it has sent as many as it was told to.
		src.done = p.GetDone() && uint64(len(src.items)) < src.sentLimit
		src.close()
		src.trimBatch()
	case p.GetDone():
		src.done = true
		src.close()
	}
}
