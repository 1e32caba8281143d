package seed

import (
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/shardmap"
)

// Tally counts the records that one run of a Job has sent. If those are all, nobody needs to read the
// backup again.
type Tally struct {
	Now func() time.Time // the time by which keys expire

	mu    sync.Mutex
	total counts
}

// counts describes the records of some slots.
type counts struct {
	slots                  int
	records, expiring, due int64
	skipped                int64 // because they are not Seedable
}

// All returns the counts of the job's slots, or false if the run has not sent all their records.
func (t *Tally) All(slots shardmap.Arc) (restores.Restored, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.total
	return restores.Restored{Records: c.records, Expiring: c.expiring, Due: c.due}, c.slots == slots.Len() && c.skipped == 0
}

// add takes the counts of the attempt that has completed a shard.
func (t *Tally) add(c counts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.total.slots += c.slots
	t.total.records += c.records
	t.total.expiring += c.expiring
	t.total.due += c.due
	t.total.skipped += c.skipped
}

func (c *counts) add(r *adminv1.CutRecord, now time.Time) {
	switch {
	case r.GetExpires() == 0:
		c.records++
	case int64(r.GetExpires()) > now.UnixMicro():
		c.records++
		c.expiring++
	default:
		c.due++
	}
}
