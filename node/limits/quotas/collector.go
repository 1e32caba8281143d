package quotas

import (
	"cmp"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/views/usage"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// reportLife is how long the report of a silent node is used.
	reportLife = 15 * time.Second
	// totalsLife is how long totals are reused, so that adding them up does not grow with the square of the nodes.
	totalsLife = 500 * time.Millisecond
)

// total is what a quota uses in the whole cluster.
type total struct {
	bytes     uint64
	complete  bool
	exhausted uint64 // the part of bytes that is on nodes which have nothing to evict
	evicted   uint64 // keys
}

// totals are by the ID of the quota. A map is not modified once it is shared.
type totals map[uint64]total

// collector adds up the reports of all nodes.
type collector struct {
	reports  map[string]received
	totals   totals
	totalsAt time.Time
}

type received struct {
	*peerv1.ExchangeUsageRequest
	columns map[uint64]int // the position of each quota
	at      time.Time
}

// measured is one replica in a report.
type measured struct {
	*peerv1.ReplicaUsage
	node      string
	columns   map[uint64]int
	evictions map[uint64]*peerv1.Evictions
}

func (m measured) slots() shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(m.From), To: shardmap.Slot(m.To)}
}

func reportOf(node shardmap.NodeID, report usage.Report) *peerv1.ExchangeUsageRequest {
	req := &peerv1.ExchangeUsageRequest{NodeId: string(node)}
	for _, q := range report.Quotas {
		req.Quotas = append(req.Quotas, q.ID())
	}
	for _, r := range report.Replicas {
		req.Replicas = append(req.Replicas, &peerv1.ReplicaUsage{
			From: uint32(r.Slots.From), To: uint32(r.Slots.To), Version: r.Version, Leads: r.Leads, UsedBytes: r.Bytes, Incomplete: r.Incomplete,
		})
	}
	return req
}

func wellFormed(req *peerv1.ExchangeUsageRequest) bool {
	return !slices.ContainsFunc(req.GetReplicas(), func(r *peerv1.ReplicaUsage) bool {
		n := len(req.GetQuotas())
		return r.GetFrom() >= r.GetTo() || r.GetTo() > shardmap.Slots || len(r.GetUsedBytes()) != n || len(r.GetIncomplete()) != n
	})
}

// add replaces the report of a node.
func (c *collector) add(req *peerv1.ExchangeUsageRequest, now time.Time) {
	r := received{ExchangeUsageRequest: req, columns: make(map[uint64]int, len(req.GetQuotas())), at: now}
	for i, id := range req.GetQuotas() {
		r.columns[id] = i
	}
	if c.reports == nil {
		c.reports = make(map[string]received)
	}
	c.reports[req.GetNodeId()] = r
	if len(req.GetEvictions()) > 0 { // old totals would renew credits in a full quota (QU9)
		c.totals = nil
	}
}

// expire forgets the reports of silent nodes (QU7).
func (c *collector) expire(now time.Time) {
	for node, r := range c.reports {
		if now.Sub(r.at) > reportLife {
			delete(c.reports, node)
		}
	}
}

// addUp returns the totals of all quotas that some node has reported.
func (c *collector) addUp(now time.Time) totals {
	if c.totals != nil && now.Sub(c.totalsAt) < totalsLife {
		return c.totals
	}
	c.expire(now)
	shards := c.shards()
	c.totals = make(totals)
	c.totalsAt = now
	for _, r := range c.reports {
		for id := range r.columns {
			if _, done := c.totals[id]; !done {
				c.totals[id] = totalOf(id, shards)
			}
			t := c.totals[id]
			t.evicted += r.GetEvictions()[id].GetKeys()
			c.totals[id] = t
		}
	}
	return c.totals
}

// shards groups the replicas by their slots, the most trusted first. Around a split or merge, reports
// overlap, and the slots of the more trusted one count (QU6).
func (c *collector) shards() (shards [][]measured) {
	var all []measured
	for node, r := range c.reports {
		for _, replica := range r.GetReplicas() {
			all = append(all, measured{replica, node, r.columns, r.GetEvictions()})
		}
	}
	slices.SortFunc(all, moreTrusted)
	var shardOf [shardmap.Slots]int32 // the index in shards, plus 1
	for _, m := range all {
		slots := shardOf[m.From:m.To]
		switch first := slots[0]; {
		case first != 0 && shards[first-1][0].slots() == m.slots():
			shards[first-1] = append(shards[first-1], m)
		case slices.Max(slots) == 0:
			shards = append(shards, []measured{m})
			for i := range slots {
				slots[i] = int32(len(shards))
			}
		}
	}
	return shards
}

// moreTrusted prefers leaders. They are current, and they stay the same, whereas the estimates of two
// replicas differ a little.
func moreTrusted(a, b measured) int {
	switch {
	case a.Leads && !b.Leads:
		return -1
	case b.Leads && !a.Leads:
		return 1
	}
	return cmp.Or(cmp.Compare(b.Version, a.Version), cmp.Compare(a.node, b.node))
}

func totalOf(quota uint64, shards [][]measured) (t total) {
	counted := 0
	for _, replicas := range shards {
		first := replicas[0]
		if first.Leads && first.evictions[quota] != nil { // Another's figure may not fall when the leader evicts.
			replicas = replicas[:1]
		}
		bytes, complete := usageIn(quota, replicas)
		t.bytes += bytes
		if first.Leads && first.evictions[quota].GetExhausted() {
			t.exhausted += bytes
		}
		if complete {
			counted += replicas[0].slots().Len()
		}
	}
	t.complete = counted == shardmap.Slots
	return t
}

// usageIn returns the figure of the first replica that has counted a quota, or else the highest so far.
func usageIn(quota uint64, replicas []measured) (bytes uint64, complete bool) {
	for _, r := range replicas {
		i, measures := r.columns[quota]
		switch {
		case !measures:
		case !r.Incomplete[i]:
			return r.UsedBytes[i], true
		default:
			bytes = max(bytes, r.UsedBytes[i])
		}
	}
	return bytes, false
}
