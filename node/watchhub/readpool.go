package watchhub

import (
	"context"
	"sync"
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

	// Reads get idleRate bytes per second and core up to a load of lightLoad requests per second and
	// core. Beyond that, the rate falls in inverse proportion to the load, down to busyRate.
	idleRate  = 64 << 20
	busyRate  = 1 << 20
	lightLoad = 100
	// bytesPerRequest converts recorded bytes to load, since a follower sees no requests.
	bytesPerRequest = 4 << 10
	// On top of that, reads get a multiple of the rate of writes, so that a consumer can outrun them.
	minLead     = 1.5
	leadPerCore = 0.75

	sampleEvery = 100 * time.Millisecond
	// maxCredit is how much unused time later reads may make up for.
	maxCredit = 10 * time.Millisecond
	// maxCost keeps one huge version from stopping all other reads for long.
	maxCost = time.Second
)

// readPool reads pages in the order of the requests, at a pace that yields to the node's other work.
type readPool struct {
	history  History
	requests func() uint64
	cores    float64
	turns    chan struct{} // a semaphore

	mu     sync.Mutex
	next   time.Time // when the past reads are paid for
	rate   float64   // in bytes per second
	sample workSample
}

// workSample is the totals of the node's other work at one moment.
type workSample struct {
	at                time.Time
	requests, written uint64
}

func newReadPool(opts Options) *readPool {
	p := &readPool{history: opts.History, requests: opts.Requests, cores: float64(opts.Cores), turns: make(chan struct{}, concurrentReads)}
	p.sample.at, p.rate = time.Now(), p.rateAt(0, 0)
	return p
}

func (p *readPool) read(ctx context.Context, q Query) (Page, error) {
	select {
	case p.turns <- struct{}{}:
		defer func() { <-p.turns }()
	case <-ctx.Done():
		return Page{}, ctx.Err()
	}
	select {
	case <-time.After(p.delay()):
	case <-ctx.Done():
		return Page{}, ctx.Err()
	}
	for skips := 0; ; skips++ {
		page, err := p.history.Read(ctx, q)
		if err != nil || page.Read > 0 || page.UpTo == q.UpTo || skips == skipsPerTurn {
			p.pay(costOf(page))
			return page, err
		}
		q.After = page.UpTo
	}
}

func costOf(page Page) int {
	bytes := page.Read / scanDiscount
	for i := range page.Changes {
		bytes += recordOverhead + len(page.Changes[i].Key) + len(page.Changes[i].Value)
	}
	return bytes
}

func (p *readPool) delay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(p.next)
}

func (p *readPool) pay(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if last := p.sample; now.Sub(last.at) >= sampleEvery {
		p.sample = workSample{now, p.requests(), p.history.Written()}
		seconds := now.Sub(last.at).Seconds()
		p.rate = p.rateAt(float64(p.sample.requests-last.requests)/seconds, float64(p.sample.written-last.written)/seconds)
	}
	cost := time.Duration(float64(bytes) / p.rate * float64(time.Second))
	p.next = now.Add(max(p.next.Sub(now), -maxCredit) + min(cost, maxCost))
}

// rateAt returns the pace for a node that has so many requests and recorded bytes per second.
func (p *readPool) rateAt(requests, written float64) float64 {
	load := (requests + written/bytesPerRequest) / p.cores
	spare := max(busyRate, idleRate*lightLoad/max(load, lightLoad))
	return spare*p.cores + written*max(minLead, leadPerCore*p.cores)
}
