package watchhub

import (
	"context"
	"runtime"
	"sync/atomic"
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
	watched     atomic.Uint64 // bytes that the feeds have seen
}

func newReadPool(opts Options) *readPool {
	p := &readPool{history: opts.History, turns: make(chan struct{}, concurrentReads), favoredTurn: make(chan struct{}, 1)}
	p.pace = newReadPace(opts.Cores, func() work { return work{opts.Requests(), opts.History.Written(), p.watched.Load()} })
	return p
}

// noteWrites counts new changes of a watched shard, with which its readers have to keep up.
func (p *readPool) noteWrites(changes []state.Change) { p.watched.Add(uint64(recordBytes(changes))) }

func (p *readPool) read(ctx context.Context, s *Stream, q Query) (Page, error) {
	due, favored := p.pace.favor(s, time.Now())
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
	if !favored {
		due = p.pace.due(time.Now())
	}
	select {
	case <-time.After(time.Until(due)):
	case <-ctx.Done():
		return Page{}, ctx.Err()
	}
	runtime.Gosched() // a timer jumps the run queue, whose length the pace needs to feel
	for skips := 0; ; skips++ {
		page, err := p.history.Read(ctx, q)
		// The next file could cover slots for which this one has not vouched.
		partial := page.Slots != q.Around
		if err != nil || page.Read > 0 || page.UpTo == q.UpTo || skips == skipsPerTurn || partial {
			p.pace.pay(recordBytes(page.Changes)+page.Read/scanDiscount, favored, due, time.Now())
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
