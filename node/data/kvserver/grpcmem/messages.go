package grpcmem

import (
	"sync"

	"github.com/ringfort/ringfort/internal/clientmem"
)

// messages accounts for the messages of one connection that are under way in one direction.
//
// A busy connection always has some, so its wait must go by the oldest. To avoid a list, the messages
// form two generations: those that were there when the wait began, and the later ones. The wait starts
// again when the older generation is gone.
type messages struct {
	account *clientmem.Account
	wait    *clientmem.Wait

	mu           sync.Mutex
	older, newer *generation
	closed       bool
}

type generation struct {
	owner *messages
	count int
}

// init takes a nil evict for a connection without a time limit.
func (m *messages) init(pool *clientmem.Pool, evict func()) {
	m.account = pool.NewAccount()
	if m.wait = pool.NewWait(evict, m.account); evict == nil {
		m.wait = pool.NewWait(nil) // it has nothing at stake, so it never begins
	}
	m.older, m.newer = &generation{owner: m}, &generation{owner: m}
}

// add charges a new message, and returns the generation through which it is changed and removed.
func (m *messages) add(bytes int) *generation {
	m.mu.Lock()
	defer m.mu.Unlock()
	g := m.newer
	g.changeLocked(1, bytes)
	return g
}

func (g *generation) grow(bytes int) { g.change(0, bytes) }

func (g *generation) remove(bytes int) { g.change(-1, -bytes) }

func (g *generation) change(count, bytes int) {
	g.owner.mu.Lock()
	defer g.owner.mu.Unlock()
	g.changeLocked(count, bytes)
}

func (g *generation) changeLocked(count, bytes int) {
	m := g.owner
	if m.closed {
		return
	}
	g.count += count
	m.account.Adjust(bytes)
	if m.older.count == 0 || !m.account.Charged() {
		m.wait.Reset()
	}
	if m.older.count == 0 {
		m.older, m.newer = m.newer, m.older
	}
	m.wait.Begin()
}

// close releases everything, because gRPC does not free all buffers of a connection that has failed.
func (m *messages) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.wait.End()
	m.account.Release()
}
