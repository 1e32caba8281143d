package watchhub

import (
	"cmp"
	"context"

	"github.com/ringfort/ringfort/raftstore/state"
)

// maxQueryRanges is the number of key ranges above which reading all keys is cheaper than selecting.
const maxQueryRanges = 4096

// pager supplies the cursors of a stream with pages of the history files. A stream has one page at a
// time, which bounds its memory and its share of the read pool. The stream's lock guards it.
type pager struct {
	waiting []*cursor          // in the order of their turns
	cancel  context.CancelFunc // not nil while the page of the first one is being read
	holder  *cursor            // has received the current page
	charged int                // for that page
}

// canTurn reports whether the pager has work, and is not waiting for a read.
func (p *pager) canTurn() bool { return p.cancel == nil && (p.holder != nil || len(p.waiting) > 0) }

// awaitPageLocked is for a cursor whose position has left the change buffer.
func (s *Stream) awaitPageLocked(c *cursor) {
	c.detach()
	s.pager.waiting = append(s.pager.waiting, c)
}

// turnPageLocked releases a page that has been sent, and begins to read the next one. The batch must
// be empty, because its events share the memory of the page.
func (s *Stream) turnPageLocked() {
	p := &s.pager
	if c := p.holder; c != nil && !c.inPage {
		s.memory.Adjust(-p.charged)
		p.holder, p.charged = nil, 0
		// A slow client disconnects whenever its buffer is full, perhaps always before the next
		// heartbeat. Its shards without events would then start over each time.
		s.markDueLocked(c.sub, max(c.sub.confirmed, c.version))
		s.reportNow = true
	}
	for p.holder == nil && p.cancel == nil && len(p.waiting) > 0 {
		if c := p.waiting[0]; c.pieces == 0 {
			s.abandonLocked(shift(&p.waiting), nil)
		} else {
			s.requestPageLocked(c)
		}
	}
}

func (s *Stream) requestPageLocked(c *cursor) {
	q := Query{Slots: c.slots, After: c.version, UpTo: c.sub.feed.upTo.Load(), Ranges: rangesOf(c.watches)}
	ctx, cancel := context.WithCancel(s.hub.life)
	s.pager.cancel = cancel
	s.hub.running.Go(func() {
		defer cancel()
		page, err := s.hub.reads.read(ctx, s, q)
		if s.hub.filesMayHave(err) {
			err = s.hub.explainGap(c, err)
		}
		// Only a running feed vouches for the files: its replica may have diverged or been cut off.
		s.receivePage(page, cmp.Or(c.sub.feed.failure(), err))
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

// receivePage lets the first waiting cursor continue with a page, or ends it.
func (s *Stream) receivePage(page Page, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	defer s.wakeLocked()
	p := &s.pager
	p.cancel = nil
	c, charge := shift(&p.waiting), s.capCharge(page.Held)
	if err == nil && charge > 0 && !s.memory.Hold(charge, 0) {
		err = s.noMemory()
	}
	if err != nil {
		s.abandonLocked(c, err)
		return
	}
	p.holder, p.charged = c, charge
	c.inPage, c.takenUpTo = true, page.UpTo
	if len(page.Changes) > 0 {
		c.taken = [][]state.Change{page.Changes}
	}
	s.behind = append(s.behind, c)
}
