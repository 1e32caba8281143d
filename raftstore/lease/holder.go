package lease

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

const (
	// callbackBytes is the memory that a callback takes in addition to its key.
	callbackBytes = 192
	// holderShare is the part of the registry's memory that one holder may use: an eighth.
	holderShare = 8
	// minRenewInterval bounds the ReadIndex reads and the notices that a holder can cause.
	minRenewInterval = 50 * time.Millisecond
)

// Client identifies a holder to operators.
type Client struct {
	ID      string // the client's own id, in hexadecimal
	User    string
	Address string
}

// Sink sends notices to a holder, in the order of the calls. It must not block or call this package.
type Sink func(*kvv1.LeaseNotice)

// Holder is one client stream. It is safe for concurrent use. It needs no closing: its leases must
// outlive the stream, and they expire.
type Holder struct {
	registry   *Registry
	client     Client
	sink       Sink
	bytes      atomic.Int64
	penaltyEnd atomic.Int64 // on the node's monotonic clock

	mu     sync.Mutex
	lastID uint64
	leases map[uint64]*lease
}

// Acknowledge reports that the client no longer uses what the revocations of a lease, up to a
// sequence number, have revoked.
func (h *Holder) Acknowledge(id, sequence uint64) {
	h.withLease(id, func(l *lease, now time.Duration) { l.table.acknowledge(l, sequence, now) })
}

// Release ends a lease that the client no longer uses, and confirms that.
func (h *Holder) Release(id uint64) {
	h.withLease(id, func(l *lease, now time.Duration) {
		l.resolved(now, false)
		l.table.drop(l)
		notice := l.notice()
		notice.Ended = true
		h.sink(notice)
	})
}

// RevokeAll revokes all leases of the holder.
func (h *Holder) RevokeAll() {
	h.mu.Lock()
	ids := slices.Collect(maps.Keys(h.leases))
	h.mu.Unlock()
	for _, id := range ids {
		h.withLease(id, (*lease).revokeAll)
	}
}

// Renewal is the extension of a lease that the client has not been told yet.
type Renewal struct{ lease *lease }

// Renew extends a lease if that is allowed (CL3). The caller then runs a ReadIndex round on the
// renewal's shard and, if that succeeds, calls Confirm.
func (h *Holder) Renew(id uint64) (r Renewal, ok bool) {
	h.withLease(id, func(l *lease, now time.Duration) {
		l.table.revokeExpiring(now)
		if l.ending || h.penalized(l, now) || l.renewed != 0 && now-l.renewed < minRenewInterval {
			return
		}
		l.renewed, l.expires = now, now+Hold
		r, ok = Renewal{l}, true
	})
	return r, ok
}

// Table returns the table that the lease belongs to.
func (r Renewal) Table() *Table { return r.lease.table }

// Confirm tells the client that the renewal with its token has succeeded, unless the round may have
// been that of a later leadership.
func (r Renewal) Confirm(token uint64) {
	if !r.lease.table.Closed() {
		notice := r.lease.notice()
		notice.Renewed = token
		r.lease.holder.sink(notice)
	}
}

// withLease calls f under the table's lock if the lease exists and has not expired.
func (h *Holder) withLease(id uint64, f func(l *lease, now time.Duration)) {
	h.mu.Lock()
	l := h.leases[id]
	h.mu.Unlock()
	if l == nil {
		return
	}
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	if now := l.table.opts.Now(); l.table.live(l, now) {
		f(l, now)
	}
}

// penalized reports whether the holder's leases must not be extended. l may be nil.
func (h *Holder) penalized(l *lease, now time.Duration) bool {
	return l != nil && l.checkOverdue(now) || now < time.Duration(h.penaltyEnd.Load())
}

// remember gives a new lease its id. Ids increase, so the client can recognize an outdated one.
func (h *Holder) remember(l *lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastID++
	l.id = h.lastID
	h.leases[l.id] = l
}

func (h *Holder) forget(l *lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.leases, l.id)
}

// charge takes the memory for a callback, if there is room.
func (h *Holder) charge(name []byte) bool {
	cost, r := int64(callbackBytes+len(name)), h.registry
	own, all := h.bytes.Add(cost), r.bytes.Add(cost)
	if own > r.maxBytes/holderShare || all > r.maxBytes {
		h.bytes.Add(-cost)
		r.bytes.Add(-cost)
		return false
	}
	return true
}

func (h *Holder) refund(name string) {
	cost := int64(callbackBytes + len(name))
	h.bytes.Add(-cost)
	h.registry.bytes.Add(-cost)
}
