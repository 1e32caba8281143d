package adminhttp

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
)

// maxProfile bounds how long one request may profile: it costs the node a few
// percent meanwhile.
const maxProfile = 5 * time.Minute

const index = `Ringfort node

/metrics              Prometheus metrics
/healthz              liveness: the process responds
/readyz               readiness: the node is serving; add ?verbose to list its shards
/readyz?caught-up     the same, but only after its replicas have caught up once
/readyz?serving       for load balancers: the node is ready, and reaches the leaders of shards
/primary              the node is serving, and its cluster is the primary and not a standby
/primary?serving      both /primary and /readyz?serving
/shards               this node's replicas have caught up, so the next node may be restarted
/debug/pprof/         Go profiles
`

func newMux(o Options) *http.ServeMux {
	mux := http.NewServeMux()
	// handle gives a pattern its right (A1): without one nobody gets in.
	handle := func(pattern string, right access.Right, serve http.HandlerFunc) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := o.admit(r, right); err != nil {
				refuse(w, err)
				return
			}
			serve(w, r)
		})
	}
	text := func(pattern, body string) {
		handle(pattern, access.Anybody, func(w http.ResponseWriter, _ *http.Request) { writeText(w, http.StatusOK, body) })
	}
	text("GET /{$}", index)
	text("GET /healthz", "ok\n")
	var caughtUp atomic.Bool
	handle("GET /readyz", access.Anybody, func(w http.ResponseWriter, r *http.Request) {
		ready := o.Readiness()
		if ready.settled() {
			caughtUp.Store(true)
		}
		if ready.Ready && r.URL.Query().Has("caught-up") && !caughtUp.Load() {
			ready.Ready, ready.Problem = false, "the replicas have not caught up since the node started"
		}
		ready = ready.askedBy(r)
		if r.URL.Query().Has("verbose") {
			if err := o.admit(r, access.View); err != nil {
				refuse(w, err)
				return
			}
			writeJSON(w, code(ready.Ready), ready)
			return
		}
		ready.write(w)
	})
	handle("GET /primary", access.Anybody, func(w http.ResponseWriter, r *http.Request) {
		ready := o.Readiness().askedBy(r)
		if ready.NotPrimary != nil {
			ready.Ready, ready.Problem = false, ready.NotPrimary.Error()
		}
		ready.write(w)
	})
	handle("GET /shards", access.Anybody, func(w http.ResponseWriter, r *http.Request) {
		ready := o.Readiness()
		if o.admit(r, access.View) != nil { // probes bring no certificate, and look at the code only
			w.WriteHeader(code(ready.settled()))
			return
		}
		if ready.Unfinished != "" { // the body is a list
			w.Header().Set("Ringfort-Unfinished", ready.Unfinished)
		}
		writeJSON(w, code(ready.settled()), ready.Shards)
	})
	handle("GET /metrics", access.View, func(w http.ResponseWriter, r *http.Request) {
		if o.Permits(r, access.View) {
			o.Metrics.ServeHTTP(w, r)
			return
		}
		o.AnonymousMetrics.ServeHTTP(w, r)
	})
	handle("GET /debug/pprof/", access.Operate, pprof.Index)
	handle("GET /debug/pprof/cmdline", access.Operate, pprof.Cmdline)
	handle("GET /debug/pprof/profile", access.Operate, bounded(pprof.Profile))
	handle("GET /debug/pprof/symbol", access.Operate, pprof.Symbol)
	handle("GET /debug/pprof/trace", access.Operate, bounded(pprof.Trace))
	for _, pattern := range []string{"/v1/", "/ui/"} {
		handle(pattern, access.Anybody, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, o.ClientsLine, http.StatusNotFound) })
	}
	if o.Faults != nil {
		handle("/faults", access.Operate, o.Faults.ServeHTTP)
		handle("/faults/", access.Operate, o.Faults.ServeHTTP)
	}
	return mux
}

// refuse says why somebody is not let in.
func refuse(w http.ResponseWriter, err error) {
	status := http.StatusServiceUnavailable
	switch kverr.KindOf(err) {
	case kverr.Unauthenticated:
		status = http.StatusUnauthorized
		w.Header().Set("WWW-Authenticate", "Bearer")
	case kverr.Denied:
		status = http.StatusForbidden
	}
	http.Error(w, err.Error(), status)
}

func code(ok bool) int {
	if ok {
		return http.StatusOK
	}
	return http.StatusServiceUnavailable
}

// bounded refuses profiles that would take too long.
func bounded(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		seconds, err := strconv.ParseFloat(r.FormValue("seconds"), 64)
		if err == nil && seconds > maxProfile.Seconds() {
			http.Error(w, fmt.Sprintf("seconds must be at most %.0f", maxProfile.Seconds()), http.StatusBadRequest)
			return
		}
		next(w, r)
	}
}

// A failed write below means that the other side is gone; nobody is left to tell.

func writeText(w http.ResponseWriter, status int, body string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body)
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(v)
}
