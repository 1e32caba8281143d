package clientmem

import (
	"sync"
	"sync/atomic"
)

// chargeUnit is what an account rounds its charge up to, so that a series of small reservations seldom
// touches the counter that all processors share.
const chargeUnit = 4 << 10

// Account is the memory of one request or buffer, which a client can keep by being slow. The pool is
// charged with all of it while it exceeds the allowance. It is safe for concurrent use.
type Account struct {
	pool    atomic.Pointer[Pool] // written under mu
	mu      sync.Mutex
	held    int
	charged atomic.Int64 // written under mu
	most    int64        // 0 unless it is for requests; see NewRequestAccount
}

// NewAccount returns an empty account.
func (p *Pool) NewAccount() *Account {
	a := new(Account)
	a.pool.Store(p)
	return a
}

func chargeFor(held int) int {
	if held <= Allowance {
		return 0
	}
	return (held + chargeUnit - 1) / chargeUnit * chargeUnit
}

// Reserve adds bytes, or returns the pool's refusal.
func (a *Account) Reserve(bytes int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.growLocked(a.held + bytes)
}

// Cover reserves what the account lacks to hold bytes in all. It is for a response whose parts may have
// been reserved before.
func (a *Account) Cover(bytes int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.growLocked(max(a.held, bytes))
}

func (a *Account) growLocked(held int) error {
	if was, now := int(a.charged.Load()), chargeFor(held); now > was {
		if err := a.hold(was, now); err != nil {
			return err
		}
		a.charged.Store(int64(now))
	}
	a.held = held
	return nil
}

func (a *Account) hold(was, now int) error {
	p := a.pool.Load()
	if a.most > 0 {
		return p.holdRequest(was, now, a.most)
	}
	if !p.Hold(now-was, max(was, 1)) { // an empty account is limited to its share too
		return p.Refusal()
	}
	return nil
}

// Adjust adds bytes that cannot be refused, or takes them off if they are negative.
func (a *Account) Adjust(bytes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.setLocked(a.held + bytes)
}

// Admit returns the pool's refusal if the headroom is in use. Work whose result is of unknown size and
// cannot be refused asks first, so that one overdraft does not lead to the next.
func (a *Account) Admit() error {
	if p := a.pool.Load(); p.ShareFull() || p.limit-p.used.Load() < p.headroom() {
		return p.Refusal()
	}
	return nil
}

// Release gives everything back. The account can be used again.
func (a *Account) Release() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.setLocked(0)
}

func (a *Account) setLocked(held int) {
	a.held = held
	if was, now := int(a.charged.Load()), chargeFor(held); now != was {
		a.pool.Load().Adjust(now - was)
		a.charged.Store(int64(now))
	}
}

// Charged reports whether the account exceeds its allowance.
func (a *Account) Charged() bool { return a.charged.Load() > 0 }
