package grpcmem

import (
	"sync"

	"google.golang.org/grpc/mem"

	"github.com/ringfort/ringfort/internal/clientmem"
)

// buffers has a size for each power of two. gRPC's own pool takes 1 MiB for anything above 32 KiB.
var buffers = func() mem.BufferPool {
	pool, err := mem.NewBinaryTieredBufferPool(11, 12, 13, 14, 15, 16, 17, 18, 19, 20)
	if err != nil {
		panic(err) // the exponents are valid
	}
	return pool
}()

// unsent is the messages of one connection that gRPC has not written yet.
//
// A busy connection always has some, so its wait must go by the oldest. To avoid a list, the messages
// form two generations: those that were queued when the wait began, and the later ones. The wait starts
// again when the older generation is gone.
type unsent struct {
	mu           sync.Mutex
	account      *clientmem.Account
	wait         *clientmem.Wait
	older, newer *generation
	closed       bool
}

// generation is the pool to which gRPC returns the buffers of some messages.
type generation struct {
	mem.BufferPool
	owner    *unsent
	messages int
}

func (u *unsent) init(pool *clientmem.Pool, evict func()) {
	u.account = pool.NewAccount()
	if u.wait = pool.NewWait(evict, u.account); evict == nil {
		u.wait = pool.NewWait(nil) // it has nothing at stake, so it never begins
	}
	u.older, u.newer = &generation{BufferPool: buffers, owner: u}, &generation{BufferPool: buffers, owner: u}
}

// add charges a buffer until gRPC frees it.
func (u *unsent) add(data *[]byte) mem.Buffer {
	u.mu.Lock()
	defer u.mu.Unlock()
	buffer := mem.NewBuffer(data, u.newer)
	u.newer.messages++
	u.settleLocked(cap(*data))
	return buffer
}

// Put implements mem.BufferPool.
func (g *generation) Put(data *[]byte) {
	size := cap(*data)
	g.BufferPool.Put(data)
	g.owner.mu.Lock()
	defer g.owner.mu.Unlock()
	g.messages--
	g.owner.settleLocked(-size)
}

func (u *unsent) settleLocked(bytes int) {
	if u.closed {
		return
	}
	u.account.Adjust(bytes)
	if u.older.messages == 0 || !u.account.Charged() {
		u.wait.Reset()
	}
	if u.older.messages == 0 {
		u.older, u.newer = u.newer, u.older
	}
	u.wait.Begin()
}

// close releases everything, because gRPC does not free all buffers of a connection that has failed.
func (u *unsent) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	u.wait.End()
	u.account.Release()
}
