package watchhub

import (
	"context"
	"time"
)

const (
	// concurrentReads also bounds the pages that are in memory before they can be charged.
	concurrentReads = 2
	// skipsPerTurn is how many files without the wanted keys one turn may pass.
	skipsPerTurn = 64
	// scanDiscount is how much cheaper it is to read a change than to deliver it too.
	scanDiscount = 16
	// recordOverhead is about what a change takes in a file beside its key and value.
	recordOverhead = 12
)

// readPool reads pages in the order of the requests, at a pace that yields to the node's other work.
type readPool struct {
	history History
	pace    *readPace
	turns   chan struct{} // a semaphore
}

func newReadPool(opts Options) *readPool {
	pace := newReadPace(opts.Cores, func() work { return work{opts.Requests(), opts.History.Written()} })
	return &readPool{history: opts.History, pace: pace, turns: make(chan struct{}, concurrentReads)}
}

func (p *readPool) read(ctx context.Context, q Query) (Page, error) {
	select {
	case p.turns <- struct{}{}:
		defer func() { <-p.turns }()
	case <-ctx.Done():
		return Page{}, ctx.Err()
	}
	due := p.pace.due(time.Now())
	select {
	case <-time.After(time.Until(due)):
	case <-ctx.Done():
		return Page{}, ctx.Err()
	}
	for skips := 0; ; skips++ {
		page, err := p.history.Read(ctx, q)
		if err != nil || page.Read > 0 || page.UpTo == q.UpTo || skips == skipsPerTurn {
			p.pace.pay(costOf(page), due, time.Now())
			return page, err
		}
		q.After = page.UpTo
	}
}

func costOf(page Page) int {
	bytes := page.Read / scanDiscount
	for i := range page.Changes {
		bytes += recordOverhead + page.Changes[i].Bytes()
	}
	return bytes
}
