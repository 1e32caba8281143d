package scanpool

import (
	"sync/atomic"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// This file asks for the pages of a scan as its loop consumes them.

const (
	// PageItems is the most that a node sends in a page.
	PageItems = 1000

	// minFirstPage is a little above the five items of the shortest loop that is measured.
	minFirstPage = 8
	// defaultFirstPage lets a new client list a small directory in one round trip.
	defaultFirstPage = 64
	// bytesPerItem keeps large values from making a page of few items expensive.
	bytesPerItem = 1 << 10
	pagesAhead   = 4
)

// FirstPage sizes the first page of a scan without a limit by what earlier loops have consumed. The zero
// value is ready for concurrent use.
//
// No fixed size suits both kinds of loop. With 64 items, a node examines 64 keys for a loop that leaves
// after five, and 5 with Limit(5). With 8 items, a listing of ten keys takes a second round trip.
// The first case is a row of "make bench-ranges", and the second is one of
// "make bench-table".
//
// Its only state is the size. A loop that leaves early sets that to a quarter more than it has consumed,
// so the node examines 8 keys in the case above. A loop that reaches the end can only raise it. It grows
// at most fourfold at a time, so that one long scan costs the next short one little.
type FirstPage struct{ items atomic.Uint32 }

// Size returns the bounds for a request.
func (f *FirstPage) Size() (items, bytes uint32) {
	if items = f.items.Load(); items == 0 {
		items = defaultFirstPage
	}
	return items, items * bytesPerItem
}

// Note takes the number of items that a loop has consumed. One that has reached the end wasted nothing.
func (f *FirstPage) Note(consumed uint64, leftEarly bool) {
	now, _ := f.Size()
	wanted := uint32(min(max(consumed+consumed/4+1, minFirstPage), PageItems))
	if wanted > now || leftEarly {
		f.items.Store(min(wanted, 4*now))
	}
}

// Pacer grants the pages of one scan after the first, a few at a time. A nil Pacer does nothing.
type Pacer struct {
	stream  *Stream
	small   bool   // it has had only one page, with few items
	pending uint32 // pages that were granted and not received
	ended   bool
}

// Pace takes over a stream whose first page has had so many items. The caller must call End or Leave.
func (s *Stream) Pace(items int) *Pacer {
	s.pacer = &Pacer{stream: s, small: items < defaultFirstPage}
	return s.pacer
}

// Receive gets the next page.
func (s *Stream) Receive(page *kvv1.NodeScanPage) error {
	p := s.pacer
	if p == nil {
		return s.RecvMsg(page)
	}
	if p.small {
		p.small = false
		p.grant(1)
	} else {
		p.grant(pagesAhead)
	}
	p.pending--
	return s.RecvMsg(page)
}

// grant lets the node be so many pages ahead.
func (p *Pacer) grant(ahead uint32) {
	if p.pending < ahead {
		_ = p.stream.Send(&kvv1.NodeScanRequest{MorePages: ahead - p.pending}) // Recv reports any failure
		p.pending = ahead
	}
}

// End stops granting pages. It reports whether the node has sent all pages that were granted, and now waits.
func (p *Pacer) End() (waits bool) {
	if p == nil || p.ended {
		return false
	}
	p.ended = true
	p.stream.pacer = nil
	return p.pending == 0
}

// Leave is End for a loop that wants no more. It saves the stream for another scan if it can.
func (p *Pacer) Leave() {
	if p.End() && p.stream.Reusable() && p.stream.Send(&kvv1.NodeScanRequest{Stop: true}) == nil {
		p.stream.Unconfirmed = true
		p.stream.Release()
	}
}
