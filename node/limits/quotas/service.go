package quotas

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/eviction"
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
	Credits    *eviction.Credits
	Controller *controller.Controller
	Logger     *slog.Logger
}

// Service is one node's part in storage quotas. It is safe for concurrent use.
type Service struct {
	adminv1.UnsafeQuotasServer
	peerv1.UnsafeQuotaUsageServer

	opts  Options
	begun chan struct{} // the quotas have changed

	mu        sync.Mutex
	setting   string // that the ledger's table is from
	ledger    ledger
	collector collector
	partner   shardmap.NodeID // of the last exchange, which is this node itself if it collects
	refusing  map[prefixquota.Scope]bool
	nodes     int // that share the credits

	evictions   map[uint64]*peerv1.Evictions // by the ID of each evicting quota; the values are immutable
	evictedKeys uint64                       // under all quotas

	evictedBytes map[prefixquota.Scope]uint64 // since each credit was renewed; only Run uses it
}

// New returns a service, which the caller runs.
func New(o Options) *Service {
	return &Service{
		opts: o, begun: make(chan struct{}, 1),
		evictions: make(map[uint64]*peerv1.Evictions), evictedBytes: make(map[prefixquota.Scope]uint64),
	}
}

// Run measures and enforces the quotas until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.opts.Meter.Run(ctx) })
	running.Go(func() { s.followMap(ctx) })
	var due <-chan time.Time // nil without quotas
	for {
		urgent := false
		select {
		case <-ctx.Done():
			return
		case <-s.begun:
		case <-due:
		case <-s.opts.Credits.Low():
			urgent = true
		}
		due = nil
		if s.hasQuotas() {
			due = time.After(s.round(ctx, urgent))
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
	nodes := len(m.Nodes())
	if setting == s.setting && nodes == s.nodes {
		return
	}
	table, err := prefixquota.Decode(setting)
	if err != nil {
		s.opts.Logger.Error("this node cannot read the storage quotas, and enforces none", "error", err)
	}
	s.setting = setting
	s.nodes = nodes
	s.ledger.table = table
	s.keepEvictionsLocked()
	if len(table.Quotas()) == 0 {
		s.ledger.accept(nil, time.Now())
		s.collector = collector{}
	}
	s.opts.Meter.SetQuotas(table)
	s.opts.Credits.SetQuotas(table, nodes)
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
	s.mu.Lock()
	report.Evictions = maps.Clone(s.evictions)
	s.mu.Unlock()
	received, partner := s.askEarlierNodes(ctx, report)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.collector.expire(now)
	s.partner = partner
	if partner == s.opts.Self {
		s.collector.add(report, now)
		received = s.collector.addUp(now)
	}
	s.ledger.accept(received, now)
	s.enforceLocked()
}

// askEarlierNodes returns the totals and who has sent them, or this node if none before it in the map answers.
func (s *Service) askEarlierNodes(ctx context.Context, report *peerv1.ExchangeUsageRequest) (totals, shardmap.NodeID) {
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
			received[t.GetQuota()] = total{bytes: t.GetUsedBytes(), complete: !t.GetIncomplete(), exhausted: t.GetExhaustedBytes(), evicted: t.GetEvictedKeys()}
		}
		return received, node.ID
	}
	return nil, s.opts.Self
}

// ExchangeUsage implements peerv1.QuotaUsageServer. A node that is not the collector passes on what it has
// last received, for a caller that cannot reach the collector.
func (s *Service) ExchangeUsage(ctx context.Context, req *peerv1.ExchangeUsageRequest) (*peerv1.ExchangeUsageResponse, error) {
	if !wellFormed(req) {
		return nil, kverr.New(kverr.Invalid, "the quota usage that node %.8s has reported is malformed", req.GetNodeId())
	}
	s.mu.Lock()
	partner := s.partner
	s.mu.Unlock()
	// A node that evicts needs totals that include its report. On others, it would evict the same surplus
	// again and again (QU9). Partners come earlier in the map, so the request cannot go in a circle.
	if len(req.GetEvictions()) > 0 && partner != "" && partner != s.opts.Self {
		return s.opts.Peer(partner).ExchangeUsage(ctx, req)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ledger.table.Quotas()) == 0 {
		return nil, kverr.New(kverr.Unavailable, "node %s has not heard of any storage quota", s.opts.Self.Short())
	}
	now := time.Now()
	s.collector.add(req, now)
	known := s.ledger.totals
	if partner == s.opts.Self {
		known = s.collector.addUp(now)
	}
	resp := new(peerv1.ExchangeUsageResponse)
	for _, id := range req.GetQuotas() {
		t := known[id]
		resp.Totals = append(resp.Totals, &peerv1.QuotaTotal{
			Quota: id, UsedBytes: t.bytes, Incomplete: !t.complete, ExhaustedBytes: t.exhausted, EvictedKeys: t.evicted,
		})
	}
	return resp, nil
}

// Usage returns the quotas of this node's map, by database and prefix.
func (s *Service) Usage() []Usage {
	s.refresh()
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.ledger.usage()
	for i := range all {
		all[i].EvictedHere = s.evictions[all[i].ID()].GetKeys()
	}
	return all
}

// Summary returns nil if no quota evicts or needs attention.
func (s *Service) Summary() *adminv1.QuotaSummary {
	summary := new(adminv1.QuotaSummary)
	for _, u := range s.Usage() {
		if u.Refusing {
			summary.Exceeded++
		} else if u.NearlyFull(u.Bytes) && (!u.Evict || u.NothingToEvict) {
			summary.NearlyFull++
		}
		if u.Evict {
			summary.Evicting++
			summary.EvictedKeys += u.total.evicted
		}
		if u.NothingToEvict {
			summary.NothingToEvict++
		}
	}
	if summary.Exceeded+summary.NearlyFull+summary.Evicting == 0 {
		return nil
	}
	return summary
}
