package reads

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// This file has the rules for spread gets, which a follower serves only to relieve its leader. Such a get
// must not notice the difference, so the follower sends it on to the leader in every doubtful case.

// lagPause is how long a follower refuses spread gets after it has kept one waiting for too long.
const lagPause = 2 * time.Second

// lagRecord remembers that a follower has recently been too slow for spread gets (R7).
type lagRecord struct {
	latest atomic.Pointer[lagged]
}

type lagged struct {
	limit time.Duration // the greatest MaxLag that was exceeded
	until time.Time
}

// note records that a get with this limit was not served in time.
func (r *lagRecord) note(limit time.Duration, now time.Time) {
	if !r.exceeds(limit, now) {
		r.latest.Store(&lagged{limit: limit, until: now.Add(lagPause)})
	}
}

// exceeds reports whether a get with this limit would probably not be served in time.
func (r *lagRecord) exceeds(limit time.Duration, now time.Time) bool {
	l := r.latest.Load()
	return l != nil && limit <= l.limit && now.Before(l.until)
}

// servesAsFollower reports whether a replica that does not lead may take a linearizable read.
func (rd *Reader) servesAsFollower(c *readCall) bool {
	return c.AnyReplica || c.Spread && !rd.lag.exceeds(c.MaxLag, time.Now())
}

// refusalOf sends a spread get on to the leader if only this follower's queue or disk has failed it.
func (rd *Reader) refusalOf(c *readCall, err error) error {
	kind := kverr.KindOf(err)
	if c.Spread && (kind == kverr.Overloaded || kind == kverr.Internal) && !rd.takesAsLeader(c) {
		return rd.role.Unavailable()
	}
	return err
}

// refuseLagging sends the spread gets that have waited for too long on to the leader (R7).
func (rd *Reader) refuseLagging(now time.Time) {
	late := func(c *readCall) bool { return !c.giveUpAt.IsZero() && now.After(c.giveUpAt) }
	if limit, found := rd.backlog.greatestMaxLag(late); found {
		rd.lag.note(limit, now)
		rd.backlog.refuse(rd.role.Unavailable(), late)
	}
}

// spreadDueFrom is the shard time from which a key is due for a spread get at a follower (R6). A leader of
// an earlier release does not tell its clock, so every key with a TTL may then be due.
func (c *readCall) spreadDueFrom() uint64 {
	if c.leaderClock == 0 {
		return math.MaxUint64
	}
	return c.leaderClock
}
