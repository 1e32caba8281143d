package resp

import (
	"cmp"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/state"
)

// limits returns the section Limits of INFO, against which a Redis is checked before it is copied.
func (c *conn) limits() string {
	e := c.opts.Executor
	l := e.Limits()
	element := cmp.Or(kvserver.ElementLimit(l.MaxValueBytes, e.Memory().Limit()), l.MaxValueBytes)
	return lines("databases", c.databases(), "max_key_bytes", l.MaxKeyBytes, "max_value_bytes", l.MaxValueBytes,
		"max_element_bytes", element, "max_name_bytes", min(element, collection.MaxNameBytes), "max_ttl_seconds", int64(state.MaxTTL.Seconds()))
}
