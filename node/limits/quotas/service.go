package quotas

import (
	"context"
	"log/slog"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/raftstore/views/usage"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	exchangeEvery = 2 * time.Second
	// maxAttempts is how many nodes are asked in one exchange before this one relies on itself.
	maxAttempts = 3
)

// Options configure a Service. All are required.
type Options struct {
	Self shardmap.NodeID
	// Map returns the newest shard map, and NextMap a channel that the next one closes.
	Map     func() *shardmap.Map
	NextMap func() <-chan struct{}
	Alive   func(shardmap.NodeID) bool
	// Peer returns a client of another node, whose calls have a timeout.
	Peer  func(shardmap.NodeID) peerv1.QuotaUsageClient
	Meter *usage.Meter
	// Enforce is given the quotas that refuse writes, or nil. It must not block.
	Enforce    func(*prefixquota.Full)
	Controller *controller.Controller
	Logger     *slog.Logger
}

// Service is one node's part in storage quotas. It is safe for concurrent use.
type Service struct {
	adminv1.UnsafeQuotasServer
	peerv1.UnsafeQuotaUsageServer

	opts  Options
	begun chan struct{} // there are quotas

	mu        sync.Mutex
	setting   string // that the ledger's table is from
	ledger    ledger
	collector collector
	collects  bool // the last exchange was with this node itself
	refusing  map[prefixquota.Scope]bool
}

// New returns a service, which the caller runs.
func New(o Options) *Service { return &Service{opts: o, begun: make(chan struct{}, 1)} }

// Run measures and enforces the quotas until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.opts.Meter.Run(ctx) })
	running.Go(func() { s.followMap(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.begun:
		}
		for s.hasQuotas() {
			s.exchange(ctx)
			if clock.Sleep(ctx, exchangeEvery) != nil {
				return
			}
		}
	}
}

// followMap applies a new limit at once, without waiting for an exchange.
func (s *Service) followMap(ctx context.Context) {
	for {
		changed := s.opts.NextMap()
		s.refresh()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (s *Service) refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.opts.Map()
	setting := m.Settings()[prefixquota.Setting]
	if setting == s.setting {
		return
	}
	table, err := prefixquota.Decode(setting)
	if err != nil {
		s.opts.Logger.Error("this node cannot read the storage quotas, and enforces none", "error", err)
	}
	s.setting = setting
	s.ledger.table = table
	if len(table.Quotas()) == 0 {
		s.ledger.accept(nil, time.Now())
		s.collector = collector{}
	}
	s.opts.Meter.SetQuotas(table)
	s.enforceLocked()
	wake.Up(s.begun)
}

func (s *Service) hasQuotas() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.ledger.table.Quotas()) > 0
}

func (s *Service) enforceLocked() {
	s.opts.Enforce(s.ledger.full())
	refusing := make(map[prefixquota.Scope]bool)
	for _, u := range s.ledger.usage() {
		refusing[u.Scope] = u.Refusing
		switch was := s.refusing[u.Scope]; {
		case u.Refusing && !was:
			s.opts.Logger.Warn("a storage quota is exceeded: refusing writes that add data",
				"database", u.Database, "prefix", u.Prefix, "used_bytes", u.Bytes, "limit_bytes", u.Limit)
		case was && !u.Refusing:
			s.opts.Logger.Info("a storage quota accepts writes again",
				"database", u.Database, "prefix", u.Prefix, "used_bytes", u.Bytes, "limit_bytes", u.Limit)
		}
	}
	s.refusing = refusing
}

// exchange sends this node's measurements to the collector, and acts on the totals.
func (s *Service) exchange(ctx context.Context) {
	report := reportOf(s.opts.Self, s.opts.Meter.Report())
	received := s.askEarlierNodes(ctx, report)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.collector.expire(now)
	s.collects = received == nil
	if s.collects {
		s.collector.add(report, now)
		received = s.collector.addUp(now)
	}
	s.ledger.accept(received, now)
	s.enforceLocked()
}

// askEarlierNodes returns nil if no node that precedes this one in the map has answered.
func (s *Service) askEarlierNodes(ctx context.Context, report *peerv1.ExchangeUsageRequest) totals {
	attempts := 0
	for _, node := range s.opts.Map().Nodes() {
		if node.ID == s.opts.Self || attempts == maxAttempts {
			break
		}
		if !s.opts.Alive(node.ID) {
			continue
		}
		attempts++
		resp, err := s.opts.Peer(node.ID).ExchangeUsage(ctx, report)
		if err != nil {
			continue // the status reports broken links
		}
		received := make(totals)
		for _, t := range resp.GetTotals() {
			received[t.GetQuota()] = total{bytes: t.GetUsedBytes(), complete: !t.GetIncomplete()}
		}
		return received
	}
	return nil
}

// ExchangeUsage implements peerv1.QuotaUsageServer. A node that is not the collector passes on what it has
// last received, for a caller that cannot reach the collector.
func (s *Service) ExchangeUsage(_ context.Context, req *peerv1.ExchangeUsageRequest) (*peerv1.ExchangeUsageResponse, error) {
	if !wellFormed(req) {
		return nil, kverr.New(kverr.Invalid, "the quota usage that node %.8s has reported is malformed", req.GetNodeId())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ledger.table.Quotas()) == 0 {
		return nil, kverr.New(kverr.Unavailable, "node %s has not heard of any storage quota", s.opts.Self.Short())
	}
	now := time.Now()
	s.collector.add(req, now)
	known := s.ledger.totals
	if s.collects {
		known = s.collector.addUp(now)
	}
	resp := new(peerv1.ExchangeUsageResponse)
	for _, id := range req.GetQuotas() {
		resp.Totals = append(resp.Totals, &peerv1.QuotaTotal{Quota: id, UsedBytes: known[id].bytes, Incomplete: !known[id].complete})
	}
	return resp, nil
}

// Usage returns the quotas of this node's map, by database and prefix.
func (s *Service) Usage() []Usage {
	s.refresh()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ledger.usage()
}

// Summary returns nil if no quota needs attention.
func (s *Service) Summary() *adminv1.QuotaSummary {
	summary := new(adminv1.QuotaSummary)
	for _, u := range s.Usage() {
		if u.Refusing {
			summary.Exceeded++
		} else if u.NearlyFull(u.Bytes) {
			summary.NearlyFull++
		}
	}
	if summary.Exceeded+summary.NearlyFull == 0 {
		return nil
	}
	return summary
}
