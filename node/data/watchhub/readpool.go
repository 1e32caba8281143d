package watchhub

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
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

// readPool reads pages at a pace that yields to the node's other work. Apart from the favorite, streams
// take turns in the order of their requests.
type readPool struct {
	history     History
	pace        *readPace
	turns       chan struct{} // a semaphore
	favoredTurn chan struct{} // one more, for the favorite
	began       time.Time
}

func newReadPool(opts Options) *readPool {
	return &readPool{
		history: opts.History, pace: newReadPace(opts.Budget, opts.Cores), began: time.Now(),
		turns: make(chan struct{}, concurrentReads), favoredTurn: make(chan struct{}, 1),
	}
}

// noteWrites counts new changes of a watched shard, with which its readers have to keep up.
func (p *readPool) noteWrites(changes []state.Change) {
	p.pace.watched.Add(uint64(recordBytes(changes)))
}

func (p *readPool) read(ctx context.Context, s *Stream, q Query) (Page, error) {
	favored := p.pace.favor(s, time.Since(p.began))
	turns := p.turns
	if favored {
		turns = p.favoredTurn
	}
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-ctx.Done():
		return Page{}, ctx.Err()
	}
	select {
	case <-time.After(p.pace.delay(favored, time.Since(p.began))):
	case <-ctx.Done():
		return Page{}, ctx.Err()
	}
	for skips := 0; ; skips++ {
		page, err := p.history.Read(ctx, q)
		// The next file could cover slots for which this one has not vouched.
		partial := page.Slots != q.Around
		if err != nil || page.Read > 0 || page.UpTo == q.UpTo || skips == skipsPerTurn || partial {
			p.pace.pay(recordBytes(page.Changes)+page.Read/scanDiscount, favored, time.Since(p.began))
			return page, err
		}
		q.After = page.UpTo
	}
}

func recordBytes(changes []state.Change) (bytes int) {
	for i := range changes {
		bytes += recordOverhead + changes[i].Bytes()
	}
	return bytes
}
