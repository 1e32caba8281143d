package clientmem

import "sync/atomic"

const (
	// Allowance is what a holder may keep as part of the fixed cost of its connection or call.
	Allowance = 16 << 10
	// freeShare lets one holder use an eighth of what is free, so that holders slow down gradually.
	freeShare = 8
	// headroomShare keeps a quarter of the pool from those who hold memory at a client's pace.
	headroomShare = 4
)

// Pool is the memory of all clients of a node, or a share of it. It is safe for concurrent use.
type Pool struct {
	*whole
	share *share // nil for the node's pool
}

// whole is what a pool has in common with its shares.
type whole struct {
	limit  int64
	used   atomic.Int64
	refuse func() error

	evictions atomic.Uint64
}

// NewPool returns a pool of limit bytes. It calls refuse for the error of each refusal by an account.
func NewPool(limit int64, refuse func() error) *Pool {
	return &Pool{whole: &whole{limit: limit, refuse: refuse}}
}

// Limit returns the size of the pool.
func (p *Pool) Limit() int64 { return p.limit }

// InUse returns the bytes that are charged.
func (p *Pool) InUse() int {
	if p.share != nil {
		return int(p.share.used.Load())
	}
	return int(p.used.Load())
}

// Evictions returns how often a client was found to be too slow.
func (p *Pool) Evictions() uint64 { return p.evictions.Load() }

// Reserve charges bytes that the node gives back at its own pace, such as those of a request that waits
// for its shard. A caller that has own bytes already is limited to its share, and any other may take all
// that is left.
func (p *Pool) Reserve(bytes, own int) bool { return p.take(bytes, own, 0) }

// Hold is Reserve for bytes that a client can keep by being slow, such as those of a response. It leaves
// the headroom to holders that stay within the allowance (CM2).
func (p *Pool) Hold(bytes, own int) bool {
	if own+bytes <= Allowance {
		return p.take(bytes, 0, 0)
	}
	return p.take(bytes, own, p.headroom())
}

func (p *Pool) take(bytes, own int, leave int64) bool {
	if p.ShareFull() {
		return false
	}
	free := p.limit - p.add(bytes)
	if free < leave || own > 0 && int64(own+bytes) > free/freeShare {
		p.Adjust(-bytes)
		return false
	}
	return true
}

// Adjust charges bytes that cannot be refused, or gives them back if they are negative.
func (p *Pool) Adjust(bytes int) { p.add(bytes) }

// add returns how much of the whole pool is in use afterwards.
func (p *Pool) add(bytes int) int64 {
	if p.share != nil {
		p.share.used.Add(int64(bytes))
	}
	return p.used.Add(int64(bytes))
}

func (p *Pool) headroom() int64 { return p.limit / headroomShare }
