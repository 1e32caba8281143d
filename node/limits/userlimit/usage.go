package userlimit

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
)

const (
	sampleEvery = 2 * time.Second
	maxSources  = 10
)

// activity has either totals or rates.
type activity struct{ requests, bytes, refusals float64 }

func (u *User) totals() activity {
	a := activity{requests: float64(u.requests.Load()), bytes: float64(u.bytes.Load())}
	for i := range u.refused {
		a.refusals += float64(u.refused[i].Load())
	}
	return a
}

// Run samples the rates and forgets users who are gone, until ctx ends.
func (r *Registry) Run(ctx context.Context) {
	for last := r.opts.Now(); clock.Sleep(ctx, sampleEvery) == nil; {
		if now := r.opts.Now(); now > last {
			r.sample((now - last).Seconds())
			last = now
		}
	}
}

func (r *Registry) sample(seconds float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, u := range r.users {
		was, now := u.sampled, u.totals()
		u.sampled = now
		u.perSecond = activity{(now.requests - was.requests) / seconds, (now.bytes - was.bytes) / seconds, (now.refusals - was.refusals) / seconds}
		if _, known := r.configured[name]; !known && u.idleLocked() { // reconnecting must not clear a debt
			delete(r.users, name)
		}
	}
}

func (u *User) idleLocked() bool { return len(u.conns) == 0 && u.perSecond == activity{} }

// Usage reports the users who are active, and those with limits who have been refused, in any order.
func (r *Registry) Usage() (all []*adminv1.ClientUsage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range r.users {
		if !u.idleLocked() || u.limits.Load().UserLimits != nil && u.totals().refusals > 0 {
			usage := u.usageLocked()
			usage.Sources = u.sourcesLocked()
			all = append(all, usage)
		}
	}
	return all
}

// Totals is a user's usage with the counters behind its rates.
type Totals struct {
	*adminv1.ClientUsage
	Requests, Bytes uint64
}

// Limited reports the users who have limits and have logged in, without their sources.
func (r *Registry) Limited() (all []Totals) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, u := range r.users {
		if u.limits.Load().UserLimits != nil {
			all = append(all, Totals{u.usageLocked(), u.requests.Load(), u.bytes.Load()})
		}
	}
	return all
}

func (u *User) usageLocked() *adminv1.ClientUsage {
	usage := &adminv1.ClientUsage{
		User: u.name, NodeName: u.registry.opts.Node, Limits: u.limits.Load().UserLimits,
		Connections: uint64(len(u.conns)), Watches: uint64(u.watches.Load()), MemoryBytes: uint64(u.memory.InUse()),
		RequestsPerSecond: u.perSecond.requests, BytesPerSecond: u.perSecond.bytes, RefusalsPerSecond: u.perSecond.refusals,
		Refused: make(map[string]uint64),
	}
	for i, kind := range kinds {
		usage.Refused[kind.name] = u.refused[i].Load()
	}
	return usage
}

func (u *User) sourcesLocked() (sources []*adminv1.ClientSource) {
	type source struct{ host, port string }
	counts := make(map[source]uint64)
	for c := range u.conns {
		address := c.RemoteAddr().String()
		host, _, _ := net.SplitHostPort(address) // an address without a port is shown whole
		counts[source{cmp.Or(host, address), c.port.Name}]++
	}
	for s, n := range counts {
		sources = append(sources, &adminv1.ClientSource{Host: s.host, Port: s.port, Connections: n})
	}
	slices.SortFunc(sources, func(a, b *adminv1.ClientSource) int {
		return cmp.Or(cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
	})
	return sources[:min(len(sources), maxSources)]
}
