package client

import (
	"fmt"
	"slices"
	"strings"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// endpointTimeout is how long the first operation waits at most for endpoints that do not
// answer. It is less than connectTimeout, after which a call would look elsewhere.
const endpointTimeout = 200 * time.Millisecond

// clusterFinder finds out which cluster the client belongs to, once and for all. Addresses
// are reused, so a list of endpoints may lead to two clusters. A client that took whichever
// answers first would write to one today and to the other tomorrow.
//
// If WithClusterID does not name it, it is the cluster that accounts for every endpoint: a
// node of it answers there, or its map lists the address. So the first hello decides, if
// the endpoints are written as in the map. If not, nothing is sent to any node before each
// endpoint has answered, has failed once, or was silent for endpointTimeout. Endpoints that
// have not answered are still tried in the background. If one then names another cluster,
// this one may be the wrong one, and the client stops.
//
// If the map lists an address and a node of another cluster answers there, the address was
// reused: that node is refused, and the client goes on.
type clusterFinder struct {
	byOption  bool            // by WithClusterID
	claims    map[*conn]claim // what each endpoint said last
	confirmed map[*conn]bool  // endpoints that are or were addresses of the cluster
	waitOver  bool            // do not wait for endpoints that have not answered
	decided   chan struct{}   // closed when the cluster is known, or there is a conflict
	conflict  error           // the endpoints lead to different clusters
}

// claim is what an endpoint says about its cluster.
type claim struct {
	cluster string   // empty: none yet
	lists   []string // addresses of the cluster's nodes
}

func (h *clusterFinder) init(clusterID string) {
	h.claims, h.confirmed, h.decided = make(map[*conn]claim), make(map[*conn]bool), make(chan struct{})
	if h.byOption = clusterID != ""; h.byOption {
		close(h.decided)
	}
}

// acceptHello takes in a node that said hello, or returns why it must not be used. It waits
// while other endpoints have to answer first.
func (t *topology) acceptHello(n *conn, f *kvv1.ServerFrame) error {
	cluster, node := f.GetHello().GetClusterId(), shardmap.NodeID(f.GetHello().GetNodeId())
	if err := t.admit(n, node, cluster, f.GetMap()); err != nil {
		return err
	}
	if n.seed {
		t.identify(n, node)
	}
	return nil
}

// admit returns why a node must not be used, nil if it may.
func (t *topology) admit(n *conn, node shardmap.NodeID, cluster string, m *kvv1.ShardMap) error {
	t.noteClaim(n, cluster, m)
	if cluster == "" {
		return nil // it refuses all operations by itself
	}
	if err := t.awaitCluster(n); err != nil {
		return err
	}
	t.mu.Lock()
	conflict, own := t.finder.conflict, t.clusterID
	t.mu.Unlock()
	switch {
	case conflict != nil:
		t.closeAll(conflict)
		return conflict
	case cluster != own:
		return kverr.New(kverr.WrongCluster, "node %s at %s belongs to cluster %s, but this client uses cluster %s: check the endpoints",
			node.Short(), n.endpoint, cluster, own)
	}
	return nil
}

// awaitCluster returns when the cluster is known, or there is a conflict. If it has to, it
// asks the other endpoints, and waits for them for endpointTimeout.
func (t *topology) awaitCluster(n *conn) error {
	select {
	case <-t.finder.decided:
		return nil
	default:
	}
	now := n.client.now()
	until := now
	for _, s := range t.seeds {
		if s != n {
			until = max(until, s.start()+endpointTimeout)
		}
	}
	select {
	case <-t.finder.decided:
		return nil
	case <-n.ctx.Done():
		return kverr.New(kverr.Unavailable, "the connection closed before the other endpoints responded")
	case <-time.After(until - now):
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finder.waitOver = true
	t.decideLocked()
	if t.clusterID == "" && t.finder.conflict == nil {
		return kverr.New(kverr.Unavailable, "no endpoint has reported its cluster id yet")
	}
	return nil
}

// noteClaim notes what an endpoint says.
func (t *topology) noteClaim(n *conn, cluster string, m *kvv1.ShardMap) {
	if !n.seed || t.finder.byOption {
		return
	}
	c := claim{cluster: cluster}
	for _, node := range m.GetNodes() {
		c.lists = append(c.lists, node.GetAddress())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.finder.claims[n] = c
	t.decideLocked()
}

// noteFailedEndpoint takes into account that an endpoint has failed to answer.
func (t *topology) noteFailedEndpoint(n *conn) {
	if !n.seed || t.finder.byOption {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.decideLocked()
}

// decideLocked draws the conclusion from what the endpoints have said so far.
func (t *topology) decideLocked() {
	h := &t.finder
	if t.clusterID == "" && h.conflict == nil {
		if !t.findClusterLocked() {
			return
		}
		close(h.decided)
	}
	for n, c := range h.claims {
		if c.cluster == t.clusterID {
			h.confirmed[n] = true
		} else if c.cluster != "" && !h.confirmed[n] && h.conflict == nil {
			h.conflict = t.conflictLocked()
		}
	}
}

// findClusterLocked finds the client's cluster, or a conflict, and returns false while more
// endpoints have to answer.
func (t *topology) findClusterLocked() bool {
	var met, whole []claim // one of each cluster; of each that accounts for all endpoints
	heard := true          // from all that are waited for
	for _, n := range t.seeds {
		c, ok := t.finder.claims[n]
		heard = heard && (ok || t.finder.waitOver || n.failed.Load() > 0)
		if c.cluster == "" || slices.ContainsFunc(met, func(o claim) bool { return o.cluster == c.cluster }) {
			continue
		}
		met = append(met, c)
		if !slices.ContainsFunc(t.seeds, func(s *conn) bool {
			return t.finder.claims[s].cluster != c.cluster && !slices.Contains(c.lists, s.endpoint)
		}) {
			whole = append(whole, c)
		}
	}
	switch {
	case len(whole) == 1:
		met = whole
	case !heard || len(met) == 0:
		return false
	case len(met) > 1:
		t.finder.conflict = t.conflictLocked()
		return true
	}
	t.clusterID = met[0].cluster
	t.confirmLocked(met[0].lists)
	return true
}

// confirmLocked notes which endpoints are addresses of the cluster's nodes.
func (t *topology) confirmLocked(addresses []string) {
	for _, n := range t.seeds {
		if slices.Contains(addresses, n.endpoint) {
			t.finder.confirmed[n] = true
		}
	}
}

// conflictLocked says which endpoint leads to which cluster.
func (t *topology) conflictLocked() error {
	by := make(map[string][]string)
	for _, n := range t.seeds {
		if of := t.finder.claims[n].cluster; of != "" {
			by[of] = append(by[of], n.endpoint)
		} else if t.finder.confirmed[n] {
			by[t.clusterID] = append(by[t.clusterID], n.endpoint)
		}
	}
	var parts []string
	for cluster, endpoints := range by {
		slices.Sort(endpoints)
		parts = append(parts, fmt.Sprintf("%s to cluster %s", strings.Join(endpoints, " and "), cluster))
	}
	slices.Sort(parts)
	return kverr.New(kverr.WrongCluster, "the endpoints lead to different clusters, %s: "+
		"remove the wrong endpoints, or specify the cluster (WithClusterID)", strings.Join(parts, ", "))
}

// helloCluster is the cluster that the hello to a node names. An endpoint that is not
// confirmed has to say its own cluster first.
func (t *topology) helloCluster(n *conn) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.seed && !t.finder.byOption && !t.finder.confirmed[n] {
		return ""
	}
	return t.clusterID
}

// clusterConflict returns why the client has stopped, if it has: the endpoints lead to
// different clusters.
func (t *topology) clusterConflict() error {
	select {
	case <-t.finder.decided:
	default:
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finder.conflict
}

// wrongCluster returns an error if the endpoints lead to different clusters, or if every known node
// belongs to another one. It is for background work, which otherwise retries through any outage. If only
// idle connections could still lead to the client's cluster, it starts them, so that a later call can tell.
func (t *topology) wrongCluster() error {
	if conflict := t.clusterConflict(); conflict != nil {
		return conflict
	}
	var refusal error
	var idle []*conn
	for _, n := range *t.all.Load() {
		switch cause := n.lastCause(); {
		case n.inPhase(phaseIdle):
			idle = append(idle, n)
		case kverr.KindOf(cause) == kverr.WrongCluster:
			refusal = cause
		default:
			return nil
		}
	}
	if refusal == nil || len(idle) == 0 {
		return refusal
	}
	for _, n := range idle {
		n.start()
	}
	return nil
}
