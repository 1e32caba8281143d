package controller

import (
	"cmp"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/shardmap"
)

// avoidFor is how long a node receives no replicas after a move to it has failed. That doubles with each
// further failure, or two bad nodes could take turns forever.
var avoidFor = backoff.Policy{First: time.Minute, Longest: 8 * time.Minute}

// targets remembers the nodes and learners that have failed to receive replicas. It is safe for concurrent
// use, and the zero value is ready for use.
type targets struct {
	mu       sync.Mutex
	failures map[shardmap.NodeID]failure
	outages  map[learnerLink]outage
}

type failure struct {
	at    time.Time
	count int
}

// learnerLink is the connection to a learner from the controller, or from its shard's leader.
type learnerLink struct {
	shard      shardmap.ShardID
	learner    shardmap.ReplicaID
	fromLeader bool
}

// outage has the first and the latest observation of a link that does not work.
type outage struct{ first, latest time.Time }

func (t *targets) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failures, t.outages = nil, nil
}

// failed notes a failed move to a node. Moves that fail together count once.
func (t *targets) failed(node shardmap.NodeID, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures == nil {
		t.failures = make(map[shardmap.NodeID]failure)
	}
	if last := t.failures[node]; now.Sub(last.at) >= avoidFor.Pause(last.count) {
		t.failures[node] = failure{now, last.count + 1}
	}
}

func (t *targets) succeeded(node shardmap.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.failures, node)
}

func (t *targets) avoids(node shardmap.NodeID, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.failures[node]
	return now.Sub(last.at) < avoidFor.Pause(last.count)
}

func (t *targets) observe(link learnerLink, works bool, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if works {
		delete(t.outages, link)
		return
	}
	if t.outages == nil {
		t.outages = make(map[learnerLink]outage)
	}
	t.outages[link] = outage{cmp.Or(t.outages[link].first, now), now}
}

// unreachable returns the learners of a map that were seen to be out of reach for unfitAfter, and forgets
// the replicas that are no longer learners.
func (t *targets) unreachable(m *shardmap.Map) (learners []shardmap.ReplicaID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for link, o := range t.outages {
		rec, _ := m.Shard(link.shard)
		if learner, _ := learnerBeside(rec, ""); learner.ID != link.learner {
			delete(t.outages, link)
		} else if o.latest.Sub(o.first) >= unfitAfter {
			learners = append(learners, link.learner)
		}
	}
	return learners
}
