package adminhttp

import (
	"cmp"
	"net/http"
	"slices"
)

// Readiness is whether a node serves, and how its replicas are.
//
// A node without a leader for one of its shards is ready: others may be fine
// (P8), and taking all replicas of that shard out of a load balancer would harm
// the rest. Shards tells them apart.
type Readiness struct {
	Ready bool   `json:"ready"`
	Phase string `json:"phase"`
	// Problem is why the node is not ready regardless of its phase, such as an expired certificate.
	Problem string `json:"problem,omitempty"`
	// Unfinished is why another node should not be restarted now although all Shards are
	// ready; empty when it may.
	Unfinished string `json:"unfinished,omitempty"`
	// Shards are the replicas on this node, by shard; never null.
	Shards []Shard `json:"shards"`
	// NotPrimary is why the role of the cluster admits no clients.
	NotPrimary error `json:"-"`
	// NotServing is why a load balancer should prefer other nodes; empty if it need not.
	NotServing string `json:"not_serving,omitempty"`
}

// askedBy applies the parameter serving of a probe.
func (r Readiness) askedBy(probe *http.Request) Readiness {
	if r.Ready && r.NotServing != "" && probe.URL.Query().Has("serving") {
		r.Ready, r.Problem = false, r.NotServing
	}
	return r
}

// Shard is one replica.
type Shard struct {
	Shard   uint64 `json:"shard"`
	Replica uint64 `json:"replica"`
	State   string `json:"state"` // as raft says
	// Ready: it leads and serves, or follows a leader.
	Ready  bool   `json:"ready"`
	Leader string `json:"leader,omitempty"` // node id
	Term   uint64 `json:"term"`
	// CaughtUp: it serves as the leader, or is at most a few seconds behind the leader.
	CaughtUp bool `json:"caught_up"`
	// NonVoter: it is a learner or has been removed, so no quorum depends on it.
	NonVoter bool `json:"non_voter,omitempty"`
	// Applied lags behind Commit while the replica catches up.
	Commit   uint64  `json:"commit"`
	Applied  uint64  `json:"applied"`
	NoQuorum float64 `json:"no_quorum_s"`
}

// settled reports whether a rolling restart may go on with the next node.
func (r Readiness) settled() bool {
	return r.Ready && r.Unfinished == "" && !slices.ContainsFunc(r.Shards, func(s Shard) bool { return !s.Ready && !s.NonVoter })
}

func (r Readiness) write(w http.ResponseWriter) {
	if r.Ready {
		writeText(w, http.StatusOK, "ok\n")
		return
	}
	writeText(w, http.StatusServiceUnavailable, "not ready: "+cmp.Or(r.Problem, r.Phase)+"\n")
}
