package client

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/spread"
)

// This file sends the scans of one shard to followers while their leader is busy (docs/design/reads.md). A follower
// serves them as it does in a scan of several shards.

// scanSpreadTimeLeft is spreadTimeLeft for a scan, which may wait for a poll and then for the replica.
const scanSpreadTimeLeft = 2 * spreadTimeLeft

// spreadAttempt is the first attempt of a source, if it was placed with regard to a busy leader.
type spreadAttempt struct {
	leader, node *conn // nil for any other attempt
	began        instant
}

func scanLoadOf(n *conn) *spread.Node { return &n.scanLoad }

// maySpread leaves the scans that something else depends on with the leader.
func (s *scan) maySpread() bool {
	left := s.client.cfg.timeout
	if deadline, ok := s.ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	plain := s.at.IsZero() && !s.inTx && s.missing == nil && s.verb != verbDeleteRange
	return plain && left >= scanSpreadTimeLeft && s.replicas == replicaLeader && s.level <= kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE
}

// spreadFromLeader may give a new routed source to a follower on its route.
func (src *scanSource) spreadFromLeader(r *route) {
	c, now := src.scan.client, src.scan.client.now()
	if r == nil {
		return
	}
	leader := r.likelyLeader()
	if leader == nil || !leader.scanLoad.Busy(now) || !src.scan.maySpread() {
		return
	}
	draw := func() float64 { return c.topology.scanDraws.Next(&leader.scanLoad, c.random.below, now) }
	node := r.chooseRelief(leader, scanLoadOf, draw, now)
	if node == nil {
		return
	}
	src.spread = spreadAttempt{leader, node, now}
	if node != leader {
		src.node, src.routed = node, false
	}
}

// noteLoad takes in the first page of a stream.
func (src *scanSource) noteLoad(from *conn, p *kvv1.NodeScanPage) {
	if p.GetBusy() || p.GetRequestRate() > 0 { // an older node tells its load only in frames
		from.scanLoad.Report(src.scan.client.now(), p.GetRequestRate(), p.GetBusy())
	}
}

// settleSpread records how an attempt has ended. It reports whether a follower has failed it in place of the
// leader. Whatever the reason was, the source is then routed again, and the leader decides the outcome.
func (src *scanSource) settleSpread(served bool) (failed bool) {
	try, now := src.spread, src.scan.client.now()
	src.spread = spreadAttempt{}
	switch {
	case try.node == nil:
	case served:
		try.node.scanLoad.Answered(&try.leader.scanLoad, now-try.began, now)
	case try.node != try.leader:
		try.node.scanLoad.Refused(&try.leader.scanLoad, now-try.began, now)
		src.node, src.routed = nil, true
		return true
	}
	return false
}
