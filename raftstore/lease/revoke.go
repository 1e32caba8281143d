package lease

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
)

// revocation is a notice that the holder has not acknowledged yet.
type revocation struct {
	sequence uint64
	sent     time.Duration
	callback *callback // nil for the whole lease
}

// revoke asks all holders of a key to stop using it.
func (t *Table) revoke(k *key, now time.Duration) {
	for _, c := range k.callbacks {
		if c.revoked {
			continue
		}
		if k.revoked == 0 {
			k.cleared = make(chan struct{})
		}
		c.revoked = true
		k.revoked++
		c.lease.send(c, now)
	}
}

// revokeAll asks the holder to give up the whole lease, which is not extended again.
func (l *lease) revokeAll(now time.Duration) {
	if !l.ending {
		l.ending = true
		l.send(nil, now)
	}
}

func (l *lease) send(c *callback, now time.Duration) {
	l.sequence++
	l.revocations = append(l.revocations, revocation{l.sequence, now, c})
	notice := l.notice()
	notice.Sequence, notice.Ended = l.sequence, c == nil
	if c != nil {
		notice.RevokedKey = []byte(c.key.name)
		notice.Expiring = l.table.expiresWithin(c.key.expires, wire.LeaseExpiryMargin)
	}
	l.holder.registry.revocations.Add(1)
	l.holder.sink(notice)
}

func (l *lease) notice() *kvv1.LeaseNotice {
	return &kvv1.LeaseNotice{Shard: uint64(l.table.opts.Shard), Id: l.id}
}

// acknowledge ends what the revocations up to a sequence number have revoked.
func (t *Table) acknowledge(l *lease, sequence uint64, now time.Duration) {
	if len(l.revocations) == 0 || l.revocations[0].sequence > sequence {
		return
	}
	l.resolved(now, false)
	for len(l.revocations) > 0 && l.revocations[0].sequence <= sequence {
		c := l.revocations[0].callback
		l.revocations[0] = revocation{}
		l.revocations = l.revocations[1:]
		if c == nil {
			t.drop(l)
			return
		}
		t.remove(c)
	}
}

// checkOverdue penalizes the holder if a revocation has waited for longer than AckTimeout.
func (l *lease) checkOverdue(now time.Duration) (overdue bool) {
	if overdue = len(l.revocations) > 0 && now-l.revocations[0].sent >= AckTimeout; overdue {
		l.holder.penaltyEnd.Store(int64(now + Penalty))
	}
	return overdue
}

// resolved accounts for the oldest revocation, which ends now.
func (l *lease) resolved(now time.Duration, expired bool) {
	if len(l.revocations) == 0 {
		return
	}
	waited := now - l.revocations[0].sent
	l.slowestAck = max(l.slowestAck, waited)
	if l.checkOverdue(now) {
		l.holder.registry.record(Delay{Client: l.holder.client, Shard: l.table.opts.Shard, At: now, Duration: waited, Expired: expired})
	}
}
