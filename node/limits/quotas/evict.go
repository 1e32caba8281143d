package quotas

import (
	"context"
	"maps"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/eviction"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/raftstore/views/usage"
)

// This file decides how much this node evicts after an exchange, and whether its writers may continue.

const (
	// evictEvery replaces exchangeEvery while a quota evicts, because writers may wait for an idle node.
	evictEvery = 250 * time.Millisecond
	// backlogPause spaces the rounds while there is more to evict, to leave time for clients.
	backlogPause = 10 * time.Millisecond
	// maxShare is the most that a node evicts in a round. The figures of the others are a round old, so
	// larger steps would remove too much after a limit was lowered.
	maxShare = 0.125
)

// round measures, exchanges and evicts once, and returns the time until the next round. It is urgent if
// writers have asked for it.
func (s *Service) round(ctx context.Context, urgent bool) (pause time.Duration) {
	spent := s.opts.Credits.Spent()
	if spent == nil {
		s.exchange(ctx)
		return exchangeEvery
	}
	s.opts.Meter.CatchUp(ctx, urgent)
	s.exchange(ctx)
	pause = evictEvery
	for _, u := range s.Usage() {
		spending, evicts := spent[u.Scope]
		if evicts && u.Evict && s.evict(ctx, u, spending) {
			pause = backlogPause
		}
	}
	return pause
}

// evict removes this node's part of a quota's surplus, and reports whether the next round should follow soon.
func (s *Service) evict(ctx context.Context, u Usage, spending eviction.Spending) (soon bool) {
	var evicted usage.Evicted
	if surplus := u.Surplus(u.total.bytes); surplus > 0 {
		evictable := max(u.total.bytes-u.total.exhausted, 1)
		evicted = s.opts.Meter.Evict(ctx, u.Scope, min(float64(surplus)/float64(evictable), maxShare))
	}
	s.recordEvictions(u.Scope, evicted)

	// QU9: writers continue if the usage is within the limit, or has not grown here, or waiting cannot help.
	hasRoom := u.total.bytes <= u.Limit+evicted.Bytes
	s.evictedBytes[u.Scope] += evicted.Bytes
	if hasRoom || s.evictedBytes[u.Scope] >= spending.Bytes || u.NothingToEvict {
		delete(s.evictedBytes, u.Scope)
		spending.Renew()
		return evicted.More
	}
	return true
}

func (s *Service) recordEvictions(scope prefixquota.Scope, evicted usage.Evicted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.evictedKeys += evicted.Keys
	if !s.ledger.table.Of(scope).Evict {
		return
	}
	keys := s.evictions[scope.ID()].GetKeys() + evicted.Keys
	s.evictions[scope.ID()] = &peerv1.Evictions{Keys: keys, Exhausted: evicted.Exhausted}
}

// keepEvictionsLocked forgets the figures of the quotas that no longer evict.
func (s *Service) keepEvictionsLocked() {
	maps.DeleteFunc(s.evictions, func(id uint64, _ *peerv1.Evictions) bool {
		return !slices.ContainsFunc(s.ledger.table.Quotas(), func(q prefixquota.Quota) bool { return q.Evict && q.ID() == id })
	})
}

// Evictions returns how many keys this node has evicted, and whether one evicting quota covers all of a database.
func (s *Service) Evictions(db database.Number) (keys uint64, wholeDatabase bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.evictedKeys, s.ledger.table.Of(prefixquota.Scope{Database: db}).Evict
}
