package console

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// liveRefresh is how often pages about the cluster's state are reloaded.
	liveRefresh = 2 * time.Second
	// askTimeout is how long a page waits for a figure. The calls give up on a silent node sooner.
	askTimeout = 1800 * time.Millisecond
)

// figures are what all viewers share, so that the cost of the console does not grow with their number.
type figures struct {
	status     cached[*clusterState]
	loads      cached[*adminv1.ShardLoadsResponse]
	history    cached[*adminv1.HistoryResponse]
	rates      cached[*adminv1.TrafficResponse] // without keys
	plan       cached[*adminv1.PlacementPlanResponse]
	events     cached[[]events.Event]
	settings   cached[*adminv1.ListSettingsResponse]
	clients    cached[*adminv1.ListClientsResponse]
	addresses  cached[addressBook]
	occupancy  cached[occupancy]
	namespaces cached[etcdKeys]
}

// clusterState is a diagnosis, with the last figures of the nodes that did not answer.
type clusterState struct {
	*health.Report
	draining map[string]bool     // has an entry for each member of the cluster
	lastSeen map[string]sighting // by node id
}

type sighting struct {
	node  health.Node
	usage *adminv1.NodeUsage
	at    time.Time
}

func (f *figures) init(opts Options) {
	admin, now := opts.Admin, opts.Executor.Now
	f.status.init(time.Second, now, func(ctx context.Context, before *clusterState) (*clusterState, error) {
		status, err := admin.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
		if err != nil {
			return nil, err
		}
		return newClusterState(status, opts.Executor.Map(), before, now()), nil
	})
	f.loads.init(5*time.Second, now, func(ctx context.Context, _ *adminv1.ShardLoadsResponse) (*adminv1.ShardLoadsResponse, error) {
		return admin.ShardLoads(ctx, &adminv1.ShardLoadsRequest{})
	})
	f.history.init(3*time.Second, now, func(ctx context.Context, _ *adminv1.HistoryResponse) (*adminv1.HistoryResponse, error) {
		return admin.History(ctx, &adminv1.HistoryRequest{})
	})
	f.rates.init(time.Second, now, func(ctx context.Context, _ *adminv1.TrafficResponse) (*adminv1.TrafficResponse, error) {
		t, err := admin.Traffic(ctx, &adminv1.TrafficRequest{Limit: 1})
		return &adminv1.TrafficResponse{Shards: t.GetShards(), Nodes: t.GetNodes(), Missing: t.GetMissing()}, err
	})
	f.plan.init(time.Second, now, func(ctx context.Context, _ *adminv1.PlacementPlanResponse) (*adminv1.PlacementPlanResponse, error) {
		return admin.PlacementPlan(ctx, &adminv1.PlacementPlanRequest{})
	})
	f.plan.restFactor = 10 // planning hundreds of moves takes a second of the system leader's CPU
	f.events.init(time.Second, now, func(ctx context.Context, _ []events.Event) ([]events.Event, error) {
		response, err := admin.Events(ctx, &adminv1.EventsRequest{})
		return events.FromProto(response.GetEvents()), err
	})
	f.settings.init(time.Second, now, func(ctx context.Context, _ *adminv1.ListSettingsResponse) (*adminv1.ListSettingsResponse, error) {
		return opts.Settings.ListSettings(ctx, &adminv1.ListSettingsRequest{})
	})
	f.clients.init(time.Second, now, func(ctx context.Context, _ *adminv1.ListClientsResponse) (*adminv1.ListClientsResponse, error) {
		return opts.Clients.ListClients(ctx, &adminv1.ListClientsRequest{})
	})
	f.occupancy.init(liveRefresh, now, func(ctx context.Context, _ occupancy) (occupancy, error) {
		return findOccupancy(ctx, opts.Executor)
	})
	f.namespaces.init(liveRefresh, now, func(ctx context.Context, _ etcdKeys) (etcdKeys, error) {
		return findNamespaces(ctx, opts.Executor)
	})
	f.addresses.init(liveRefresh, now, func(ctx context.Context, before addressBook) (addressBook, error) {
		return newAddressBook(opts.Executor.Map().Nodes(), opts.Reports(ctx), before), nil
	})
}

func newClusterState(status *adminv1.ClusterStatusResponse, m *shardmap.Map, before *clusterState, now time.Time) *clusterState {
	s := &clusterState{Report: health.Diagnose(status, now), draining: make(map[string]bool), lastSeen: make(map[string]sighting)}
	for _, n := range m.Nodes() { // the status has each node's own description, which lacks the mark
		s.draining[string(n.ID)] = n.Draining
	}
	usage := make(map[string]*adminv1.NodeUsage)
	for _, n := range status.GetNodes() {
		usage[n.GetNode().GetId()] = n.GetUsage()
	}
	for _, n := range s.Nodes {
		if n.Reachable {
			s.lastSeen[n.ID] = sighting{n, usage[n.ID], now}
		} else if before != nil {
			s.lastSeen[n.ID] = before.lastSeen[n.ID]
		}
	}
	return s
}

// figure is a value and how far it can be trusted (UI4). The value must not be modified.
type figure[T any] struct {
	Value T
	freshness
}

// freshness says whether the last attempt to get a figure has failed.
type freshness struct {
	Err error
	At  time.Time // when the value was current; zero if there is none
}

// Freshness gives templates the part of a figure that does not depend on its type.
func (f freshness) Freshness() freshness { return f }

// cached is a figure that is refreshed on demand.
type cached[T any] struct {
	maxAge time.Duration
	// restFactor extends maxAge to this multiple of the time that the last refresh took.
	restFactor time.Duration
	now        func() time.Time
	fetch      func(ctx context.Context, before T) (T, error)

	turn   chan struct{} // capacity 1; held to refresh, and guards tried and took
	tried  time.Time
	took   time.Duration
	latest atomic.Pointer[figure[T]]
}

func (c *cached[T]) init(maxAge time.Duration, now func() time.Time, fetch func(context.Context, T) (T, error)) {
	c.maxAge, c.now, c.fetch, c.turn = maxAge, now, fetch, make(chan struct{}, 1)
	c.latest.Store(new(figure[T]))
}

// get keeps the last value if it cannot get a newer one.
func (c *cached[T]) get(ctx context.Context) figure[T] {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-time.After(askTimeout + askTimeout/8): // the call that has the turn hangs, perhaps on a disk
		f := *c.latest.Load()
		f.Err = kverr.New(kverr.Unavailable, "the cluster did not answer in time")
		return f
	}
	f := *c.latest.Load()
	began := c.now()
	if began.Sub(c.tried).Abs() < max(c.maxAge, c.restFactor*c.took) {
		return f
	}
	// The result is for all viewers, so this one's leaving must not turn it into an error.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	value, err := c.fetch(ctx, f.Value)
	if c.tried, f.Err = c.now(), err; err == nil {
		f.Value, f.At = value, c.tried
	}
	c.took = min(c.tried.Sub(began), askTimeout)
	c.latest.Store(&f)
	return f
}

// into returns a task for gather that stores the figure.
func (c *cached[T]) into(ctx context.Context, f *figure[T]) func() {
	return func() { *f = c.get(ctx) }
}

// ask returns a task for gather that makes a call whose result depends on the user.
func ask[T any](r *request, f *figure[T], call func(context.Context) (T, error)) func() {
	return func() {
		ctx, cancel := context.WithTimeout(r.ctx, askTimeout)
		defer cancel()
		if f.Value, f.Err = call(ctx); f.Err == nil {
			f.At = r.now()
		}
	}
}

// gather runs tasks beside the status call, so that a silent node delays a page only once.
func (r *request) gather(tasks ...func()) (*clusterState, error) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, task := range tasks {
		running.Go(task)
	}
	status := r.figures.status.get(r.ctx)
	return status.Value, status.Err
}

// measured reports whether the rates include what a node has served.
func measured(rates figure[*adminv1.TrafficResponse], node string) bool {
	return rates.Err == nil && !slices.ContainsFunc(rates.Value.GetMissing(), func(m *adminv1.MissingNode) bool { return m.NodeId == node })
}

// startedSince returns the nodes whose history does not reach back to the first point that a chart shows.
func (s *clusterState) startedSince(history *adminv1.HistoryResponse, span time.Duration) (names []string) {
	const slack = time.Minute // nodes never start at quite the same time
	for _, n := range s.Nodes {
		copied := slices.ContainsFunc(history.GetCopied(), func(run *adminv1.HistoryRun) bool { return run.NodeId == n.ID })
		if n.Reachable && !copied && n.Uptime < (min(span, recorded(history))-slack).Seconds() {
			names = append(names, n.Name)
		}
	}
	return names
}

func recorded(history *adminv1.HistoryResponse) time.Duration {
	return time.Duration(uint64(len(history.GetPoints()))*history.GetIntervalUs()) * time.Microsecond
}

// nameOf returns the name of a node, or the start of its id if it has left the cluster.
func (s *clusterState) nameOf(id string) string {
	for _, n := range s.Nodes {
		if n.ID == id {
			return n.Name
		}
	}
	return id[:min(len(id), 8)]
}

func total(rate *adminv1.Rate) float64 { return rate.GetReads() + rate.GetWrites() }
