package client

import (
	"errors"

	"github.com/ringfort/ringfort/shardmap"
)

// SkipUnavailable makes a Scan or Count continue without shards that cannot be read. Use it,
// typically with Any, to rescue data from a cluster that has lost shards.
//
// Each shard is retried for the client's timeout. After that, missing is called in the caller's
// goroutine with the slots that were not read completely, and the last error. Some keys of
// those slots may have been returned already. Other errors, such as ErrDenied or the end of the
// context, still end the scan.
//
// With Any, an interrupted scan may continue on an older replica, so do not watch from its token.
func SkipUnavailable(missing func(slots shardmap.Arc, cause error)) ScanOption {
	return scanOption(func(c *scanConfig) {
		if missing == nil {
			c.reject("SkipUnavailable needs a function that receives the missing slots")
		}
		c.missing = missing
	})
}

// giveUp handles the final error of a shard scan. It returns nil if the shard is skipped.
func (st *shardScan) giveUp(err error, also func([]*shardScan)) error {
	s := st.scan
	unavailable := errors.Is(err, ErrUnavailable) || errors.Is(err, ErrTimeout)
	// Without a route, the cluster was never reached and no shard is known to be at fault.
	if s.missing == nil || !unavailable || s.ctx.Err() != nil || st.retry.probe.try.route == nil {
		return err
	}
	if st.skipRead(); !st.done {
		also(st.splitByRoute()) // the arc may still cover other shards
		s.missing(st.arc, err)
	}
	st.done = true
	*s.lastProgress = s.client.now() // the next shard gets a full timeout
	return nil
}
