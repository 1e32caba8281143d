package scanpool

import (
	"sync"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// This file asks for the pages of a scan as its loop consumes them.

const (
	// PageItems is the most that a node sends in a page.
	PageItems = 1000

	minFirstPage     = 8
	defaultFirstPage = 64
	bytesPerItem     = 1 << 10
	pagesAhead       = 4
	// A node ends a scan after 30 s of silence. A loop that is about so slow gets 4 MiB, which is often the rest.
	slowAfter      = 15 * time.Second
	slowPagesAhead = 16
	// While the loop consumes those pages, it asks for one more after this time, so that the node keeps waiting.
	remindAfter = 10 * time.Second
)

// FirstPage sizes the first page of a scan without a limit by what earlier loops have consumed. The zero
// value is ready for concurrent use.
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

// Pacer grants the pages of one scan after the first. A nil one does nothing.
type Pacer struct {
	stream *Stream
	small  bool // it has had only one page, with few items
	slow   *time.Timer

	mu      sync.Mutex // also keeps the timer from sending at the same time
	pending uint32     // pages that were granted and not received
	granted time.Time
	ended   bool
}

// Pace takes over a stream whose first page has had so many items.
func (s *Stream) Pace(items int) *Pacer {
	p := &Pacer{stream: s, small: items < defaultFirstPage}
	p.slow = time.AfterFunc(slowAfter, func() { p.grant(slowPagesAhead) })
	return p
}

// Want comes before the next page is received.
func (p *Pacer) Want() {
	switch {
	case p == nil:
	case p.small:
		p.grant(1)
	default:
		p.grant(pagesAhead)
	}
}

func (p *Pacer) grant(ahead uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.granted) >= remindAfter {
		ahead = max(ahead, min(p.pending+1, slowPagesAhead))
	}
	if !p.ended && p.pending < ahead {
		_ = p.stream.Send(&kvv1.NodeScanRequest{MorePages: ahead - p.pending}) // Recv reports any failure
		p.pending, p.granted = ahead, time.Now()
	}
}

// Received follows each further page.
func (p *Pacer) Received() {
	p.small = false
	p.slow.Reset(slowAfter)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending--
}

// End stops granting pages. It reports whether the node has sent all that were granted, and now waits.
func (p *Pacer) End() (waits bool) {
	if p == nil {
		return false
	}
	p.slow.Stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	waits, p.ended = !p.ended && p.pending == 0, true
	return waits
}

// Leave is End for a loop that wants no more. It saves the stream for another scan if it can.
func (p *Pacer) Leave() {
	if p.End() && p.stream.Reusable() && p.stream.Send(&kvv1.NodeScanRequest{Stop: true}) == nil {
		p.stream.Unconfirmed = true
		p.stream.Release()
	}
}
