package ports

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/ports/resp/sentinel"
	"github.com/ringfort/ringfort/shardmap"
)

// This file applies the role of the cluster to Redis subscribers. Other clients get errors.

// purposeTimeout is how long silent nodes may delay the next check of the Sentinel masters.
const purposeTimeout = time.Second

// CheckRole is called periodically after Serve, because a lease expires without an event. It does not block.
func (p *Ports) CheckRole() {
	if p.redis == nil || !p.redis.MayHaveSubscribers() {
		return
	}
	if reason := p.o.Guard.NotPrimary(); reason != nil {
		select {
		case p.notPrimary <- reason:
		default:
		}
	}
}

// DropSubscribers disconnects the subscribers whenever CheckRole asks for that, until ctx ends.
func (p *Ports) DropSubscribers(ctx context.Context) {
	for {
		select {
		case reason := <-p.notPrimary:
			p.redis.DropSubscribers(reason)
		case <-ctx.Done():
			return
		}
	}
}

// purpose asks the replicas of the system shard how this primary was promoted. The promotion is stored
// before the role changes, so one replica that has it is enough, but one that lacks it may be behind.
func (p *Ports) purpose(ctx context.Context) sentinel.Purpose {
	m := p.o.Maps.Map()
	if m.Site().Source == "" {
		return sentinel.Production
	}
	ctx, cancel := context.WithTimeout(ctx, purposeTimeout)
	defer cancel()
	system, _ := m.Lookup(shardmap.SystemArc.From)
	answers := fanout.Map(fanout.AtOnce, system.Replicas, func(r shardmap.Replica) peers.Status {
		answer := p.o.Poll(ctx, []shardmap.Node{{ID: r.Node}})[0]
		if answer.GetStandby().GetPromotion() != nil {
			cancel()
		}
		return answer
	})
	purpose := sentinel.Production // a rebuilt system shard has no promotion
	for _, answer := range answers {
		switch promotion := answer.GetStandby().GetPromotion(); {
		case promotion.GetRehearsal():
			return sentinel.Rehearsal
		case promotion != nil:
			return sentinel.Production
		case answer.NodeStatusResponse == nil:
			purpose = sentinel.Unknown
		}
	}
	return purpose
}
