package state

// This file keeps one user from filling a table that all users of a shard share (UL6, docs/design/users.md).

// exceeds reports whether a table would be over a bound with total units, of which one user has own.
//
// Under Rules5, a table may grow to twice the bound, but a user may hold only as much as remains free.
// A single user thus reaches exactly the bound, and always leaves room for the next.
func (r Rules) exceeds(total, own, bound int) bool {
	if r < Rules5 {
		return total > bound
	}
	free := 2*bound - total
	return own > free
}

// isFull reports whether a user may not add one more unit.
func (r Rules) isFull(total, own, bound int) bool { return r.exceeds(total+1, own+1, bound) }

// requestShare is what one owner holds of a request table.
type requestShare struct{ clients, records, detail int }

// ephemeralShare is what one user holds of a shard's ephemeral keys.
type ephemeralShare struct{ keys, bytes int }
