package client

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has what restores and imports need beyond the API.

func init() {
	clienthooks.ShardSlots = func(ctx context.Context, c any) []shardmap.Arc { return c.(*Client).shardSlots(ctx) }
	clienthooks.PutEach = (*Client).putEach
	clienthooks.WithExpiration = func(at time.Time) any { return writeOption(func(p *params) { p.expireAt(at) }) }
	clienthooks.OpExpireAt = func(key string, at time.Time) any {
		op := Op{verb: verbExpire, key: key}
		op.expireAt(at)
		return op
	}
	clienthooks.WithRestoreFence = func(fence uint64) any { return Option(func(c *config) { c.restoreFence = fence }) }
}

func (p *params) expireAt(at time.Time) {
	if time.Until(at) > maxDuration {
		p.reject("an expiration time must be at most 100 years away, not %v", at)
	}
	p.expiry, p.ttl = kvv1.Expiry_EXPIRY_AT, uint64(at.UnixMicro())
}

func (c *Client) shardSlots(ctx context.Context) (slots []shardmap.Arc) {
	_ = c.awaitHello(ctx) // the writes report an unreachable cluster
	for _, span := range c.topology.currentLayout().spans {
		slots = append(slots, span.arc)
	}
	return slots
}

func (c *Client) putEach(ctx context.Context, pairs []KV, each []WriteOption, opts []WriteOption) []WriteResult {
	calls, shared := make([]call, len(pairs)), askedOfMany(opts)
	for i, kv := range pairs {
		calls[i].params = &shared
		if each[i] != nil {
			own := shared
			each[i].write(&own)
			calls[i].params = &own
		}
		calls[i].fill(c, verbPut, kv.Key, kv.Value)
	}
	results, _ := c.writeMany(ctx, verbPut, calls) // each has its error
	return results
}
