package collection

// CutReply splits the first encoded reply off b, and reports whether it is valid. It leaves the items of an
// aggregate encoded in Text, and gives their number as Int. The reply aliases b.
func CutReply(b []byte) (first Reply, rest []byte, ok bool) {
	d := decoder{rest: b}
	first = d.shallowReply(0)
	return first, d.rest, !d.failed
}

func (d *decoder) shallowReply(depth int) Reply {
	isAggregate := d.more() && KindArray <= Kind(d.rest[0]) && Kind(d.rest[0]) <= KindPairs
	if !isAggregate || depth > maxReplyDepth {
		return d.reply(depth)
	}
	v := Reply{Kind: Kind(d.byte()), Int: int64(d.count())}
	items := d.rest
	for range v.Int {
		d.shallowReply(depth + 1)
	}
	v.Text = items[:len(items)-len(d.rest)]
	return v
}
