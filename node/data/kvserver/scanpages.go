package kvserver

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// A page holds at most so much; one value more may pass pageBytes. A page is made
// while gRPC sends the one before, so one is ahead of what the client's window takes.
const (
	pageItems = 1000
	pageBytes = 256 << 10
	// pageSteps bounds the work between two checks whether the client still waits.
	pageSteps = 8192
	// pageEvery is how often a scan that finds nothing sends an empty page.
	pageEvery = time.Second
)

// pager sends the pages of a scan, for both services that have one.
type pager struct {
	call     *serverStream
	from, to []byte // the caller must stay permitted to read this range
	scan     *scan.Scan
	inView   func(func() error) error // runs a function that moves the scan's cursors
	send     func(*scan.Page) error
	held     int  // bytes that the call holds beside the scan and its page
	anyType  bool // the client will not take a collection for an empty string
	done     bool
	within   bool          // the last page has ended inside a collection
	rest     *scan.Page    // an item that did not fit in the previous page
	turns    chan struct{} // a semaphore for making pages, once the scan has given up its place
}

// sendItems sends pages until the scan is done or, unless most is 0, until they hold so many items.
func (p *pager) sendItems(most uint64) error {
	for sent := uint64(0); !p.done && (most == 0 || sent < most); {
		items := uint64(pageItems)
		if most > 0 {
			items = min(items, most-sent)
		}
		n, err := p.sendPage(scan.Bounds{Items: int(items), Bytes: pageBytes})
		if err != nil {
			return err
		}
		sent += uint64(n)
	}
	return nil
}

func (p *pager) sendPage(size scan.Bounds) (items int, _ error) {
	size.Steps = pageSteps
	page, err := p.next(size)
	if err != nil {
		return 0, err
	}
	return len(page.Items), p.deliver(&page)
}

// next returns a page that has found something, ends the scan, or has taken long.
func (p *pager) next(size scan.Bounds) (page scan.Page, err error) {
	if p.rest != nil {
		page, p.rest = *p.rest, nil
		return page, nil
	}
	if p.turns != nil {
		select {
		case p.turns <- struct{}{}:
			defer func() { <-p.turns }()
		case <-p.call.ctx.Done():
		}
	}
	for began := time.Now(); ; {
		if err := p.call.ctx.Err(); err != nil {
			return page, kverr.New(kverr.Deadline, "the scan was canceled or timed out: %w", err)
		}
		err = p.inView(func() (err error) {
			page, err = p.scan.Page(size)
			return err
		})
		if err != nil || page.Done || page.Count > 0 || len(page.Items) > 0 || time.Since(began) >= pageEvery {
			if !p.call.bulk {
				p.call.server.recordPage(began)
			}
			p.deferLastItem(&page)
			return page, err
		}
	}
}

// deferLastItem leaves a large value for a page of its own, which a client with gRPC's default limit may
// still be able to receive. Only backups ask for the elements of collections, and they have no such limit.
func (p *pager) deferLastItem(page *scan.Page) {
	n := len(page.Items) - 1
	if n < 1 || page.Bytes <= maxContentBytes || page.Items[n].Collection {
		return
	}
	last := page.Items[n]
	p.rest = &scan.Page{Items: []scan.Item{last}, Count: 1, Bytes: len(last.Key) + len(last.Value), Last: page.Last, Done: page.Done}
	*page = scan.Page{Items: page.Items[:n], Count: page.Count - 1, Bytes: page.Bytes - p.rest.Bytes, Last: page.Items[n-1].Key}
}

func (p *pager) deliver(page *scan.Page) error {
	s, held := p.call.server, p.held+p.scan.Held()
	if p.rest != nil {
		held += p.rest.Bytes
	}
	// A refused scan resumes at the start of its collection, where the same page would be refused again. So
	// such a page may be as large as the first of a call.
	if p.within {
		if err := p.call.setMemory(0); err != nil {
			return err
		}
	}
	p.within = len(page.Within) > 0
	if err := p.call.setMemory(held + page.Bytes); err != nil {
		return err
	}
	if err := p.call.usage.PaceScan(p.call.ctx, page.Bytes); err != nil {
		return err
	}
	if err := s.authorizeRange(p.call.ctx, VerbScan, p.from, p.to); err != nil { // the right may be gone by now
		return err
	}
	if err := p.authorizeNamespaces(page); err != nil {
		return err
	}
	for i := 0; i < len(page.Items) && !p.anyType; i++ {
		if item := &page.Items[i]; item.Collection {
			return wire.CollectionInRange(item.Key, kvop.Describe(item.Value).Type)
		}
	}
	if err := p.call.guardSend(func() error { return p.send(page) }); err != nil {
		return err
	}
	s.counters.scanItems.Add(uint64(len(page.Items)))
	s.counters.scanBytes.Add(uint64(page.Bytes))
	if p.done = page.Done; p.done {
		p.countCost()
	}
	return p.call.setMemory(held)
}

func (p *pager) countCost() {
	p.call.server.counters.scanSeeks.Add(p.scan.Cost().Seeks)
	p.call.server.counters.scanExamined.Add(p.scan.Cost().Examined)
}

func scanItems(from []scan.Item) []*kvv1.ScanItem {
	items, pointers := make([]kvv1.ScanItem, len(from)), make([]*kvv1.ScanItem, len(from))
	for i, item := range from {
		m := &items[i]
		m.Key, m.Value, m.Version, m.ExpiresUs = item.Key, item.Value, item.Version, item.Expires
		m.Ephemeral, m.IsPrefix = item.Ephemeral, item.IsPrefix
		if item.Collection {
			m.Collection, m.Value = kvop.Describe(item.Value), item.Page
		}
		pointers[i] = m
	}
	return pointers
}
