package leasing

import (
	"maps"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/readcache"
)

const (
	// RenewEvery is the time between two calls of Renew. A lease survives two lost renewals.
	RenewEvery = wire.LeaseDuration / 4
	// idleAfter is how long a lease is kept without serving a read.
	idleAfter = 10 * time.Second
)

// Held is the leases of one stream. Times are readings of the boot clock. It is not safe for
// concurrent use.
type Held struct {
	origin  time.Duration                // of the tokens of renewals
	byShard map[uint64]*lease            // the newest of each shard, even if it has ended
	updates map[uint64]*kvv1.LeaseUpdate // not sent yet, by id

	unconfirmed map[uint64]bool // the leases that ReleaseAll has returned
	released    chan struct{}
}

type lease struct {
	*readcache.Lease
	id       uint64
	lastUsed time.Duration
}

// NewHeld returns the state of a stream that was just opened.
func NewHeld(now time.Duration) *Held {
	return &Held{origin: now - 1, byShard: make(map[uint64]*lease), updates: make(map[uint64]*kvv1.LeaseUpdate)}
}

// Granted takes in the grant in an answer whose request was sent at a time. It returns nil if the
// lease has ended, which a notice may say before the answer arrives.
func (h *Held) Granted(a *kvv1.Answer, sent time.Duration) *readcache.Lease {
	l := h.find(a.GetLeaseShard(), a.GetLeaseId(), sent)
	if l == nil || l.Ended() {
		return nil
	}
	l.Extend(sent + wire.LeaseDuration)
	l.lastUsed = max(l.lastUsed, sent)
	return l.Lease
}

// find returns a lease, or nil if the shard has a newer one. A new one is not valid yet.
func (h *Held) find(shard, id uint64, now time.Duration) *lease {
	l := h.byShard[shard]
	switch {
	case l != nil && l.id == id:
		return l
	case l != nil && l.id > id:
		return nil
	case l != nil:
		l.End()
	}
	l = &lease{Lease: readcache.NewLease(now), id: id, lastUsed: now}
	h.byShard[shard] = l
	return l
}

// Notice takes in a notice and queues its acknowledgement. The caller must already have revoked the
// notice's key in the cache.
func (h *Held) Notice(n *kvv1.LeaseNotice) {
	if l := h.byShard[n.GetShard()]; n.GetRenewed() != 0 && l != nil && l.id == n.GetId() {
		l.Extend(h.origin + time.Duration(n.GetRenewed()) + wire.LeaseDuration)
	}
	if n.GetEnded() {
		if l := h.find(n.GetShard(), n.GetId(), h.origin); l != nil {
			l.End()
		}
		if h.unconfirmed[n.GetId()] {
			if delete(h.unconfirmed, n.GetId()); len(h.unconfirmed) == 0 {
				close(h.released)
			}
		}
	}
	if n.GetSequence() != 0 {
		h.update(n.GetId()).Acknowledged = n.GetSequence()
	}
}

func (h *Held) update(id uint64) *kvv1.LeaseUpdate {
	if h.updates[id] == nil {
		h.updates[id] = &kvv1.LeaseUpdate{Id: id}
	}
	return h.updates[id]
}

// Renew queues a renewal for each lease in use, and releases those that are idle or have lapsed.
func (h *Held) Renew(now time.Duration) {
	for _, l := range h.byShard {
		if l.TakeUsed() {
			l.lastUsed = now
		}
		switch {
		case l.Ended():
		case now-l.lastUsed >= idleAfter, now >= l.Until(): // renewing unheard would only delay writers
			h.release(l)
		default:
			h.update(l.id).Renew = uint64(now - h.origin)
		}
	}
}

// Any reports whether some lease has not ended, or an update is waiting to be sent.
func (h *Held) Any() bool {
	for _, l := range h.byShard {
		if !l.Ended() {
			return true
		}
	}
	return len(h.updates) > 0
}

// Release queues the release of every lease that has not ended.
func (h *Held) Release() {
	for _, l := range h.byShard {
		if !l.Ended() {
			h.release(l)
		}
	}
}

// release ends a lease here before the node hears of it.
func (h *Held) release(l *lease) {
	l.End()
	h.update(l.id).Release = true
}

// ReleaseAll returns all leases, so that writers need not wait for them to expire. The channel is
// closed when the node has confirmed those that were valid. It may be called once.
func (h *Held) ReleaseAll(now time.Duration) <-chan struct{} {
	h.unconfirmed, h.released = make(map[uint64]bool), make(chan struct{})
	for _, l := range h.byShard {
		if now < l.Until() {
			h.unconfirmed[l.id] = true
		}
	}
	h.Release()
	if len(h.unconfirmed) == 0 {
		close(h.released)
	}
	return h.released
}

// TakeUpdates returns what the next frame must carry.
func (h *Held) TakeUpdates() []*kvv1.LeaseUpdate {
	if len(h.updates) == 0 {
		return nil
	}
	updates := slices.Collect(maps.Values(h.updates))
	clear(h.updates)
	return updates
}
