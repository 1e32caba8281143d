package mvcc

// OfPresent reports whether a record describes the current keys or leases, which no purge changes. An event
// does not, although it may have the value of a current key.
func OfPresent(key []byte) bool {
	return len(key) > 0 && (key[0] == spaceLive || key[0] == spaceLease || key[0] == spaceAttached)
}
