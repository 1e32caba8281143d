package collection

import (
	"bytes"
	"slices"
)

// Guess returns a reply to the Request which says that the wanted elements do not exist. It returns false if
// commands could not continue with that, as when they walk an order.
func (c *Cache) Guess() (Reply, bool) {
	essential := func(q query) bool {
		byName := c.head.Type.named() && bytes.HasPrefix(q.from, allElements.from)
		return !byName || q.limit != 0 && !c.askedAll
	}
	if len(c.wanted) == 0 || slices.ContainsFunc(c.wanted, essential) {
		return Reply{}, false
	}
	nothing := slices.Repeat([]Reply{array(boolean(true))}, min(len(c.wanted), pageElements))
	return array(append([]Reply{bulk(c.head.ID[:])}, nothing...)...), true
}
