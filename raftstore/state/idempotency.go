package state

import "time"

// idempotencyPrefix is followed by one digit in the client IDs of writes with an idempotency key.
const idempotencyPrefix = "idempotency-key"

// IdempotencyClient returns one of the two client IDs that all writes with an idempotency key have.
// Their numbers are hashes and are never closed, so their results stay until they expire. All owners
// of such an ID share the limits of one client, which keeps these writes to half of the table.
func IdempotencyClient(hash byte) (id ClientID) {
	id[copy(id[:], idempotencyPrefix)] = '0' + hash%2
	return id
}

// ForIdempotency reports whether IdempotencyClient returns this ID. Only nodes may use it.
func (id *ClientID) ForIdempotency() bool {
	return string(id[:]) == idempotencyPrefix+"0" || string(id[:]) == idempotencyPrefix+"1"
}

const (
	// IdempotencyWindow is how long after its first attempt a write with an idempotency key can be
	// repeated safely.
	IdempotencyWindow = 5 * time.Minute
	// idempotencyMicros adds a margin, since a new leader can advance shard time.
	idempotencyMicros = uint64((IdempotencyWindow + 30*time.Second) / time.Microsecond)
)

// ProlongIdempotency makes the results of the entry's writes with an idempotency key last for the whole
// window, however slow the clock was that chose their expiration time. A request that has expired
// stays so, which keeps a delayed attempt from being applied. The proposer calls it before encoding.
func (e *Entry) ProlongIdempotency() {
	for i := range e.Ops {
		if r := &e.Ops[i].Request; r.Client.ForIdempotency() && r.NotAfter >= e.ShardTime {
			r.NotAfter = max(r.NotAfter, e.ShardTime+idempotencyMicros)
		}
	}
}
