package status

import (
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/status/adminhttp"
	"github.com/ringfort/ringfort/node/status/metrics"
	"github.com/ringfort/ringfort/raftstore"
)

// phaseStarting is the phase before the node has started, which only the admin
// listener can show.
const phaseStarting = "starting"

// Probes answers readiness probes and scrapes from the beginning of the start, so that a long
// replay of the logs can be observed.
type Probes struct {
	version  string
	reporter atomic.Pointer[Reporter] // nil until the node has started
}

// NewProbes returns the probes of a node that is starting.
func NewProbes(version string) *Probes { return &Probes{version: version} }

// Started makes the probes describe the running node.
func (p *Probes) Started(rep *Reporter) { p.reporter.Store(rep) }

// Readiness is what /readyz shows.
func (p *Probes) Readiness() adminhttp.Readiness {
	if rep := p.reporter.Load(); rep != nil {
		return rep.readiness()
	}
	return adminhttp.Readiness{Phase: phaseStarting, Shards: []adminhttp.Shard{}}
}

// MetricsHandler serves the registry. A group of metrics that cannot be had is
// left out; the rest is served.
func (p *Probes) MetricsHandler() http.Handler { return serveMetrics(p.Metrics()) }

// AnonymousMetricsHandler is MetricsHandler without the prefixes of quotas and the names of users.
func (p *Probes) AnonymousMetricsHandler() http.Handler {
	return serveMetrics(metrics.Anonymous(p.Metrics()))
}

func serveMetrics(from prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(from, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: 4,
	})
}

// Metrics returns a new registry of the node's metrics.
func (p *Probes) Metrics() prometheus.Gatherer {
	build := version.Get()
	build.Version = p.version
	return metrics.Registry(metrics.Sources{
		Build: build,
		Node:  onceStarted(p, (*Reporter).facts),
		KV:    onceStarted(p, func(rep *Reporter) *kvserver.Server { return rep.o.KV }),
		Store: onceStarted(p, func(rep *Reporter) *raftstore.Store { return rep.o.Store }),
	})
}

// onceStarted is a part of the node, and false before the node has started.
func onceStarted[T any](p *Probes, part func(*Reporter) T) func() (T, bool) {
	return func() (is T, ok bool) {
		rep := p.reporter.Load()
		if rep == nil {
			return is, false
		}
		return part(rep), true
	}
}
