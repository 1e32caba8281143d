package writing

import (
	"time"

	"golang.org/x/time/rate"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// admissionsPerSecond is about how often each range that a node writes asks the coordinator's rate limit.
const admissionsPerSecond = 4

// limitedTogether is how many nodes share one rate limit.
func (c *creation) limitedTogether() int {
	if c.options.RatePerNode && c.options.Writers != nil {
		return 1
	}
	return len(c.nodes)
}

// limitRate gives the nodes their rate limits. The coordinator keeps those, so a node can use what another
// one leaves of a common limit.
func (c *creation) limitRate() {
	perSecond := c.options.Rate
	limit, burst := rate.Limit(perSecond), min(perSecond, 1<<20)
	switch {
	case perSecond <= 0:
		limit = rate.Inf
	case c.options.Writers == nil:
		c.admitBytes = 1 // after every page
	default:
		burst = max(burst, perSecond/admissionsPerSecond)
		c.admitBytes = max(1, perSecond/admissionsPerSecond/int64(c.limitedTogether()*c.rangesAtOnce()))
	}
	for i, node := range c.nodes {
		node.limit = c.nodes[0].limit
		if i%c.limitedTogether() == 0 {
			node.limit = rate.NewLimiter(limit, int(burst))
		}
	}
}

// warnOfLowRate warns if the cut would expire before so many bytes are read.
func (c *creation) warnOfLowRate(size uint64) {
	needed := size / uint64(cutAge/time.Second)
	if c.options.Rate > 0 && float64(needed)*float64(c.limitedTogether()) > float64(c.options.Rate)*float64(len(c.nodes)) {
		c.options.Notef("warning: the nodes keep a backup snapshot for %d hours, and reading all data in that time needs a --rate above %d MiB",
			cutAge/time.Hour, needed>>20+1)
	}
}

// timetable spreads the time for which a backup may yield over the ranges of one node, by their size. A range
// that is overdue no longer yields, so clients cannot make the backup take much longer than that time.
type timetable struct {
	began          time.Time
	length         time.Duration
	total, planned float64 // bytes
}

func (c *creation) timetableOf(node *source) *timetable {
	t := &timetable{began: time.Now()}
	if c.options.Writers != nil {
		t.length = min(c.options.Writers.YieldFor, cutAge/2)
	}
	for _, i := range node.shards {
		t.total += weightOf(c.cut.GetShards()[i])
	}
	return t
}

// weightOf is never 0, although a shard whose data is still in memory has no size.
func weightOf(shard *adminv1.CutShard) float64 { return float64(shard.GetBytes() + 1) }

// next returns when the next range, which is a part of a shard, is due.
func (t *timetable) next(shard, part *adminv1.CutShard) time.Time {
	t.planned += weightOf(shard) * float64(part.GetTo()-part.GetFrom()) / float64(shard.GetTo()-shard.GetFrom())
	return t.began.Add(time.Duration(float64(t.length) * t.planned / t.total))
}
