package collection

// keyAt returns the order key of the element with a rank below Count, or nil if the command has failed.
func (r *run) keyAt(rank int64) []byte {
	switch found := r.byRank(rank, 1, false, r.copyToRemove); {
	case found == nil:
		return nil
	case r.head.Type == SortedSet:
		return scoreRecord(found[0]).Key
	default:
		return r.head.Type.elementKey(found[0].Name)
	}
}

// dropSpan takes the elements of a span out of Count, and returns their number.
func (r *run) dropSpan(s span) int64 {
	n := r.count(s)
	r.head.Count -= n
	return n
}
