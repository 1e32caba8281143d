package lease

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// recycleAfter is the age from which a lease is revoked when there is no room for another callback.
// Clients do not report evictions, so this is what frees the callbacks of keys that they have dropped.
const recycleAfter = time.Minute

// Claim is a request for a lease on a key that is being read.
type Claim struct {
	callback *callback // nil if it was refused
	refusal  kvv1.LeaseResult
}

// Refused returns a claim that is refused for a reason that the caller has found.
func Refused(why kvv1.LeaseResult) Claim { return Claim{refusal: why} }

// Claim registers a callback on a key and extends the holder's lease (CL2). prefix is the holder's
// prefix that covers the key. The caller then reads the key linearizably at the leader and calls Settle.
func (t *Table) Claim(h *Holder, prefix string, name []byte) Claim {
	t.mu.Lock()
	now := t.opts.Now()
	c, refusal := t.register(h, prefix, name, now)
	propose := refusal == kvv1.LeaseResult_LEASE_RESULT_PENDING && t.prefixChangeDue(now)
	t.mu.Unlock()
	if propose {
		t.opts.ProposePrefixes()
	}
	return Claim{c, refusal}
}

func (t *Table) register(h *Holder, wanted string, name []byte, now time.Duration) (*callback, kvv1.LeaseResult) {
	if !t.opened || t.suspended > 0 || t.Closed() {
		return nil, kvv1.LeaseResult_LEASE_RESULT_SHARD_CHANGING
	}
	prefix, granting := covering(t.granting, name)
	if !granting {
		return nil, t.want(wanted)
	}
	t.revokeExpiring(now)
	l := t.leases[h]
	if !t.live(l, now) {
		l = nil
	}
	k := t.keys[string(name)]
	switch {
	case h.penalized(l, now):
		return nil, kvv1.LeaseResult_LEASE_RESULT_SLOW_HOLDER
	case l != nil && l.ending:
		return nil, kvv1.LeaseResult_LEASE_RESULT_PENDING
	case now < t.flushWaitsUntil:
		return nil, kvv1.LeaseResult_LEASE_RESULT_WRITTEN
	case t.writing(name), k != nil && (k.revoked > 0 || now < k.quietUntil):
		return nil, kvv1.LeaseResult_LEASE_RESULT_WRITTEN
	}
	if l == nil {
		l = t.newLease(h, now)
	}
	c := l.callbacks[k]
	if c == nil {
		if !h.charge(name) {
			if now-l.created >= recycleAfter {
				l.revokeAll(now)
			}
			return nil, kvv1.LeaseResult_LEASE_RESULT_TABLE_FULL
		}
		c = t.newCallback(l, k, name)
	}
	if !slices.Contains(l.prefixes, prefix) {
		l.prefixes = append(l.prefixes, prefix)
	}
	l.expires = now + Hold
	return c, kvv1.LeaseResult_LEASE_RESULT_UNSPECIFIED
}

func (t *Table) newLease(h *Holder, now time.Duration) *lease {
	if t.leases == nil {
		t.leases, t.keys, t.quiet = make(map[*Holder]*lease), make(map[string]*key), make(map[*key]struct{})
	}
	l := &lease{table: t, holder: h, created: now, expires: now + Hold, callbacks: make(map[*key]*callback)}
	h.remember(l)
	t.leases[h] = l
	return l
}

func (t *Table) newCallback(l *lease, k *key, name []byte) *callback {
	if k == nil {
		k = &key{name: string(name)}
		t.keys[k.name] = k
	}
	c := &callback{lease: l, key: k, index: len(k.callbacks)}
	k.callbacks, l.callbacks[k] = append(k.callbacks, c), c
	return c
}

// Settle decides a claim after its key was read. v is nil if the read failed. The other results are
// set only if the lease is granted.
func (c Claim) Settle(v *replica.Value) (result kvv1.LeaseResult, shard, id uint64) {
	cb := c.callback
	if cb == nil {
		return c.refusal, 0, 0
	}
	t := cb.lease.table
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.Closed() || v == nil || v.WrongShard:
		result = kvv1.LeaseResult_LEASE_RESULT_SHARD_CHANGING
	case t.expiresWithin(v.Expires, wire.LeaseExpiryMargin):
		result = kvv1.LeaseResult_LEASE_RESULT_TTL
	case cb.removed || cb.revoked:
		result = kvv1.LeaseResult_LEASE_RESULT_WRITTEN
	default:
		cb.granted = true
		t.expiring.add(cb.key, v.Expires)
		return kvv1.LeaseResult_LEASE_RESULT_GRANTED, uint64(t.opts.Shard), cb.lease.id
	}
	if !cb.granted { // otherwise the holder relies on it for another read
		t.remove(cb)
	}
	return result, 0, 0
}
