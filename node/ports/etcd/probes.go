package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/version"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/etcd/members"
)

// This file has the routes that need no credentials.

// check is a part of /livez or /readyz. One without a function always passes: a node that answers is alive,
// is no learner, and takes a damaged replica out of service by itself.
type check struct {
	name string
	run  func(*call) error
}

func (s *Server) handleProbes(mux *http.ServeMux) {
	mux.HandleFunc("GET /version", serveVersion)
	mux.HandleFunc("GET /health", s.serveHealth)
	s.handleChecks(mux, "/livez", []check{{name: "serializable_read"}})
	s.handleChecks(mux, "/readyz", []check{
		{name: "data_corruption"},
		{"serializable_read", func(c *call) error { return s.read(c, true) }},
		{"linearizable_read", func(c *call) error { return s.read(c, false) }},
		{name: "non_learner"},
	})
}

func serveVersion(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	body, _ := json.Marshal(version.Versions{Server: members.Version, Cluster: members.MinorVersion, Storage: members.MinorVersion}) // it has only strings
	_, _ = w.Write(body)
}

// probeLogin stands for the node itself, in the default namespace.
func (s *Server) probeLogin() *login {
	values := executor.Identified(access.With(context.Background(), access.Node()))
	l := &login{values: values, session: s.newSession(database.DefaultNamespace)}
	l.session.Strict = true // otherwise a probe could ask all shards for their namespaces
	return l
}

// probe examines the namespace of a caller with a certificate, and otherwise the default one.
func (s *Server) probe(ctx context.Context) *call {
	if len(connOf(ctx).certificates) > 0 {
		if l := s.optionalLogin(ctx); l != nil {
			return newCall(ctx, l)
		}
	}
	return newCall(ctx, s.probeLogin())
}

func (s *Server) read(c *call, serializable bool) error {
	if reason := s.o.Verdict().NotReady; reason != "" {
		return errors.New("this node is not ready: " + reason)
	}
	n := c.session.Namespace
	n.Serializable = serializable
	_, err := n.Do(c, &mvcc.Status{})
	if errors.Is(err, mvcc.ErrNoNamespace) && access.From(c).IsNode() { // the cluster may use only other namespaces
		return nil
	}
	return err
}

func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	reason := s.illness(s.probe(r.Context()), query.Get("serializable") == "true", query["exclude"])
	body, _ := json.Marshal(map[string]string{"health": fmt.Sprint(reason == ""), "reason": reason}) // it has only strings
	if reason != "" {
		http.Error(w, string(body), http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write(body)
}

// illness returns the reason that /health gives, in etcd's words.
func (s *Server) illness(c *call, serializable bool, excluded []string) string {
	if !serializable && s.o.Executor.Map() != nil && s.awaitLeader(c) != nil {
		return "RAFT NO LEADER"
	}
	if err := s.read(c, serializable); err != nil {
		return "RANGE ERROR:" + err.Error()
	}
	state, _ := members.LastKnown(c) // the read has just succeeded
	if !slices.Contains(excluded, pb.AlarmType_NOSPACE.String()) && len(s.members.Alarms(&c.session, state)) > 0 {
		return "ALARM NOSPACE"
	}
	return ""
}

func (s *Server) handleChecks(mux *http.ServeMux, path string, checks []check) {
	mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		excluded := func(c check) bool { return slices.Contains(r.URL.Query()["exclude"], c.name) }
		s.serveChecks(w, r, slices.DeleteFunc(slices.Clone(checks), excluded))
	})
	for _, one := range checks {
		mux.HandleFunc("GET "+path+"/"+one.name, func(w http.ResponseWriter, r *http.Request) { s.serveChecks(w, r, []check{one}) })
	}
}

func (s *Server) serveChecks(w http.ResponseWriter, r *http.Request, checks []check) {
	var report strings.Builder
	failed := false
	for _, c := range checks {
		var err error
		if c.run != nil {
			err = c.run(s.probe(r.Context()))
		}
		if err != nil {
			failed = true
			fmt.Fprintf(&report, "[-]%s failed: %v\n", c.name, err)
		} else {
			fmt.Fprintf(&report, "[+]%s ok\n", c.name)
		}
	}
	if failed {
		http.Error(w, report.String(), http.StatusServiceUnavailable)
		return
	}
	if !r.URL.Query().Has("verbose") {
		report.Reset()
	}
	_, _ = io.WriteString(w, report.String()+"ok\n")
}

// updateHealth passes the node's verdict to gRPC's health service.
func (s *Server) updateHealth() {
	serving := healthv1.HealthCheckResponse_NOT_SERVING
	if s.o.Verdict().Serves() {
		serving = healthv1.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus("", serving)
}
