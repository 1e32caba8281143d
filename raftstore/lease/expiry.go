package lease

import (
	"container/heap"
	"time"

	"github.com/ringfort/ringfort/api/wire"
)

// A key with a TTL disappears without passing the gate, so its callbacks are revoked in advance (CL9).

// revocationTime is how long a holder can go on using a key after its revocation was sent.
const revocationTime = AckTimeout + Hold

// expiresWithin reports whether an expiration time, or 0 for none, is at most d away.
func (t *Table) expiresWithin(expires uint64, d time.Duration) bool {
	return expires != 0 && expires <= t.opts.ShardTime()+uint64(d.Microseconds())
}

// revokeExpiring revokes the keys that are about to expire. It must precede every extension of a lease.
func (t *Table) revokeExpiring(now time.Duration) {
	for len(t.expiring) > 0 && t.expiresWithin(t.expiring[0].expires, wire.LeaseExpiryMargin) {
		k := t.expiring[0]
		// After a pause or a jump of shard time, even one more extension could outlast the key.
		if t.expiresWithin(k.expires, revocationTime) {
			for _, c := range k.callbacks {
				c.lease.revokeAll(now)
			}
		}
		t.revoke(k, now)
		t.expiring.remove(k)
	}
}

// expiryQueue is a heap of the leased keys that have a TTL, with the earliest first.
type expiryQueue []*key

// add queues a key once. Its expiration time cannot change while it has callbacks.
func (q *expiryQueue) add(k *key, expires uint64) {
	if expires != 0 && k.expires == 0 {
		k.expires = expires
		heap.Push(q, k)
	}
}

func (q *expiryQueue) remove(k *key) {
	if k.expires != 0 {
		heap.Remove(q, k.position)
		k.expires = 0
	}
}

func (q expiryQueue) Len() int           { return len(q) }
func (q expiryQueue) Less(i, j int) bool { return q[i].expires < q[j].expires }

func (q expiryQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].position, q[j].position = i, j
}

func (q *expiryQueue) Push(x any) {
	k := x.(*key)
	k.position = len(*q)
	*q = append(*q, k)
}

func (q *expiryQueue) Pop() any {
	last := len(*q) - 1
	k := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	return k
}
