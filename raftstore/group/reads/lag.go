package reads

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file sends reads on to the leader while this replica is behind (R7). That applies to every read
// with a MaxLag, whatever its level. A read that the applied state satisfies is still served.

// lagPause is how long a replica lets no read wait for it, after it has kept one waiting for too long.
const lagPause = 2 * time.Second

// lagRecord remembers that a replica has recently been behind.
type lagRecord struct {
	latest atomic.Pointer[lagged]
}

type lagged struct {
	limit time.Duration // the greatest MaxLag that was exceeded
	until time.Time
}

// note records that a read with this limit was not served in time.
func (r *lagRecord) note(limit time.Duration, now time.Time) {
	if !r.exceeds(limit, now) {
		r.latest.Store(&lagged{limit: limit, until: now.Add(lagPause)})
	}
}

// exceeds reports whether a read with this limit would probably not be served in time.
func (r *lagRecord) exceeds(limit time.Duration, now time.Time) bool {
	l := r.latest.Load()
	return l != nil && limit <= l.limit && now.Before(l.until)
}

// isBehindFor reports whether a read that would have to wait for this replica should go elsewhere at once.
func (rd *Reader) isBehindFor(c *readCall) bool {
	return c.MaxLag > 0 && rd.lag.exceeds(c.MaxLag, time.Now()) && !rd.takesAsLeader(c)
}

// limitLag bounds the time for which reads wait for an index here. It returns those that were not refused.
func (rd *Reader) limitLag(index uint64, calls []*readCall) []*readCall {
	if index > rd.applied.Current().Index {
		calls = slices.DeleteFunc(calls, func(c *readCall) bool {
			behind := rd.isBehindFor(c)
			if behind {
				rd.drop(c, rd.role.Unavailable())
			}
			return behind
		})
	} else if len(calls) == 1 && calls[0].Level == replica.BoundedStale {
		return calls // It waits for no lock either, and must be served even if there is no leader to go to.
	}
	rd.backlog.limitWait(time.Now(), calls...)
	return calls
}

// refuseLagging sends the reads that have waited for too long on to the leader.
func (rd *Reader) refuseLagging(now time.Time) {
	late := func(c *readCall) bool { return !c.giveUpAt.IsZero() && now.After(c.giveUpAt) }
	if limit, found := rd.backlog.greatestMaxLag(late); found {
		rd.lag.note(limit, now)
		rd.backlog.refuse(rd.role.Unavailable(), late)
	}
}
