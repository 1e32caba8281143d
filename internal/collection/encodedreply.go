package collection

import "bytes"

// This file works on replies without decoding their items.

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

// Accepts reports whether an encoded reply is one that c.Expect requires.
func (c *Command) Accepts(reply []byte) bool {
	if bytes.Equal(c.Expect, AnySuccess) {
		return len(reply) > 0 && Kind(reply[0]) != KindError
	}
	return bytes.Equal(digest(reply), c.Expect)
}
