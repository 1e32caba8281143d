package client

import (
	"errors"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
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

// rescues reports whether the scan wants whatever data is left, however stale.
func (s *scan) rescues() bool { return s.missing != nil && s.level == kvv1.ReadLevel_READ_LEVEL_ANY }

// maySkip reports whether a final error lets the scan continue without some slots.
func (s *scan) maySkip(err error) bool {
	unavailable := errors.Is(err, ErrUnavailable) || errors.Is(err, ErrTimeout)
	return s.missing != nil && unavailable && s.ctx.Err() == nil
}

// giveUp handles the final error of a source. It returns nil if the scan continues.
func (src *scanSource) giveUp(err error, also func([]*scanSource)) error {
	switch {
	case !src.scan.maySkip(err):
		return err
	case !src.routed:
		return nil // a node has failed, so try the others and then each shard
	case src.retry.probe.try.route == nil:
		return err // the cluster was never reached, and no shard is known to be at fault
	}
	if !src.exhausted() {
		also(src.splitByRoute()) // the arc may still cover other shards
		src.skip(src.slots[0], err)
	}
	return nil
}

// giveUp is like that of a routed source.
func (r *shardReader) giveUp(err error) error {
	if !r.scan.maySkip(err) || r.retry.probe.try.route == nil {
		return err
	}
	if !r.exhausted() {
		r.splitByRoute()
		r.skip(r.arc, err)
	}
	return nil
}

func (st *scanStream) skip(slots shardmap.Arc, cause error) {
	st.scan.missing(slots, cause)
	st.done = true
	*st.retry.lastProgress = st.scan.client.now() // the next shard gets a full timeout
}
