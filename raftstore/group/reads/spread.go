package reads

import (
	"math"

	"github.com/ringfort/ringfort/internal/kverr"
)

// This file has the rules for spread gets, which a follower serves only to relieve its leader. Such a get
// must not notice the difference, so the follower sends it on to the leader in every doubtful case.

// refusalOf sends a spread get on to the leader if only this follower's queue or disk has failed it.
func (rd *Reader) refusalOf(c *readCall, err error) error {
	kind := kverr.KindOf(err)
	if c.Spread && (kind == kverr.Overloaded || kind == kverr.Internal) && !rd.takesAsLeader(c) {
		return rd.role.Unavailable()
	}
	return err
}

// spreadDueFrom is the shard time from which a key is due for a spread get at a follower (R6). Without a
// poll that has told the leader's clock, every key with a TTL may be due.
func (c *readCall) spreadDueFrom() uint64 {
	if c.leaderClock == 0 {
		return math.MaxUint64
	}
	return c.leaderClock
}
