package clientmem

// Loan is memory that makes a request faster, but that it can do without. It comes only from the
// first quarter of the pool and of a user's share, and is recalled when half of either is in use. It
// is not safe for concurrent use.
type Loan struct {
	pool  *Pool
	bytes int
}

// NewLoan returns a loan of no bytes yet.
func (p *Pool) NewLoan() *Loan { return &Loan{pool: p} }

// Borrow charges as many bytes in [least, most] as the pool can spare, or none, and returns their number.
func (l *Loan) Borrow(least, most int) int {
	bytes := int(min(int64(most), l.pool.freeWithin(4)))
	if bytes < least || !l.pool.Hold(bytes, 0) {
		return 0
	}
	l.bytes += bytes
	return bytes
}

// Recalled reports whether the borrower should return the memory.
func (l *Loan) Recalled() bool { return l.pool.freeWithin(2) < 0 }

// Return gives back all that was borrowed. It may be called again.
func (l *Loan) Return() {
	l.pool.Adjust(-l.bytes)
	l.bytes = 0
}

// freeWithin returns how much can be charged until one nth of the pool or of the share is in use.
func (p *Pool) freeWithin(n int64) int64 {
	free := p.limit/n - p.used.Load()
	if limit := p.ShareLimit(); limit != 0 {
		free = min(free, limit/n-p.share.used.Load())
	}
	return free
}
