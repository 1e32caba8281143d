package watchhub

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringfort/ringfort/raftstore/state"
)

// maxQueryRanges is the number of key ranges above which reading all keys is cheaper than selecting.
const maxQueryRanges = 4096

// pager supplies the cursors of a stream with pages of the history files. A stream has one page at a
// time, which bounds its memory and its share of the read pool. The stream's lock guards it.
type pager struct {
	waiting []*cursor          // in the order of their turns
	cancel  context.CancelFunc // not nil while a page is being read for some of them
	holders []*cursor          // have received the current page
	charged int                // for that page
}

// canTurn reports whether the pager has work, and is not waiting for a read.
func (p *pager) canTurn() bool { return p.cancel == nil && (len(p.holders) > 0 || len(p.waiting) > 0) }

// awaitPageLocked is for a cursor whose position has left the change buffer.
func (s *Stream) awaitPageLocked(c *cursor) {
	c.detach()
	s.pager.waiting = append(s.pager.waiting, c)
}

// turnPageLocked releases a page that has been sent, and begins to read the next one. The batch must
// be empty, because its events share the memory of the page.
func (s *Stream) turnPageLocked() {
	p := &s.pager
	inPage := func(c *cursor) bool { return c.inPage }
	if len(p.holders) > 0 && !slices.ContainsFunc(p.holders, inPage) {
		s.memory.Adjust(-p.charged)
		// A slow client disconnects whenever its buffer is full, perhaps always before the next
		// heartbeat. Its shards without events would then start over each time.
		for _, c := range p.holders {
			s.markDueLocked(c.sub, max(c.sub.confirmed, c.version))
		}
		p.holders, p.charged = nil, 0
		s.reportNow = true
	}
	for len(p.holders) == 0 && p.cancel == nil && len(p.waiting) > 0 {
		if p.waiting[0].pieces == 0 {
			s.abandonLocked(shift(&p.waiting), nil)
		} else {
			s.requestPageLocked(p.nextSiblings())
		}
	}
}

// requestPageLocked reads the next page of the first of some siblings.
func (s *Stream) requestPageLocked(group siblings) {
	c := group[0].cursor
	q := Query{Slots: c.slots, After: c.version, UpTo: c.sub.feed.upTo.Load(), Ranges: rangesOf(c.watches), Around: group.slots()}
	ctx, cancel := context.WithCancel(s.hub.life)
	s.pager.cancel = cancel
	s.hub.running.Go(func() {
		defer cancel()
		page, err := s.hub.reads.read(ctx, s, q)
		if s.hub.filesMayHave(err) {
			err = s.hub.explainGap(c, err)
		}
		// Only a running feed vouches for the files: its replica may have diverged or been cut off.
		s.receivePage(group.share(page), page, cmp.Or(c.sub.feed.failure(), err))
	})
}

func rangesOf(watches []*watch) (ranges []Range) {
	for _, w := range watches {
		ranges = append(ranges, w.Ranges...)
		if len(ranges) > maxQueryRanges {
			return nil
		}
	}
	return ranges
}

// receivePage lets the siblings continue with their shares of a page, or ends the first of them.
func (s *Stream) receivePage(served siblings, page Page, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	defer s.wakeLocked()
	p := &s.pager
	p.cancel = nil
	charge := s.capCharge(page.Held)
	if err == nil && charge > 0 && !s.memory.Hold(charge, 0) {
		err = s.noMemory()
	}
	if err != nil {
		failed := served[0].cursor
		p.waiting = slices.DeleteFunc(p.waiting, func(c *cursor) bool { return c == failed })
		s.abandonLocked(failed, err)
		return
	}
	p.charged = charge
	for _, share := range served {
		c := share.cursor
		c.inPage, c.takenUpTo = true, page.UpTo
		if len(share.changes) > 0 {
			c.taken = [][]state.Change{share.changes}
		}
		p.holders = append(p.holders, c)
		s.behind = append(s.behind, c)
	}
	p.waiting = slices.DeleteFunc(p.waiting, func(c *cursor) bool { return c.inPage })
}
