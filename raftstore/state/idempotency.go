package state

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
