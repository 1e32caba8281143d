package clientmem

import "sync/atomic"

// NewShare returns a part of the pool, for one user. What is charged to the share is charged to the pool
// too. The share has no limit of its own until SetLimit, and calls refuse for the errors at that limit.
func (p *Pool) NewShare(refuse func() error) *Pool {
	return &Pool{whole: p.whole, share: &share{refuse: refuse}}
}

type share struct {
	limit, used atomic.Int64
	refuse      func() error
}

// SetLimit changes the limit of a share; 0 removes it. The reservation that reaches the limit may exceed it.
func (p *Pool) SetLimit(bytes int64) { p.share.limit.Store(bytes) }

// ShareLimit returns the limit of a share, or 0 if p has none of its own.
func (p *Pool) ShareLimit() int64 {
	if p.share == nil {
		return 0
	}
	return p.share.limit.Load()
}

// Attribute counts bytes toward a share that the whole pool was already charged with, or takes them off if
// they are negative. It does nothing if p is not a share.
func (p *Pool) Attribute(bytes int) {
	if p.share != nil {
		p.share.used.Add(int64(bytes))
	}
}

// ShareFull reports whether p is a share that has reached its own limit.
func (p *Pool) ShareFull() bool {
	if p.share == nil {
		return false
	}
	limit := p.share.limit.Load()
	return limit != 0 && p.share.used.Load() >= limit
}

// Refusal returns the error for a reservation that has just failed.
func (p *Pool) Refusal() error {
	if p.ShareFull() {
		return p.share.refuse()
	}
	return p.refuse()
}

// MoveTo charges the account to another share of the same pool, once its user is known.
func (a *Account) MoveTo(p *Pool) {
	if a.pool.Load() == p {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if from, charged := a.pool.Swap(p), int(a.charged.Load()); charged > 0 {
		from.Adjust(-charged)
		p.Adjust(charged)
	}
}
