package node

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ringfort/ringfort/internal/version"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/metrics"
	"github.com/ringfort/ringfort/node/status/adminhttp"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the HTTP listener for those who look after the node: readiness and
// metrics.

// phaseStarting is the phase before the node has started, which only the admin
// listener can show.
const phaseStarting = "starting"

// admin is the node's HTTP listener. All methods may be called on nil: there is
// none then.
type admin struct {
	server  *adminhttp.Server
	address string
}

func (a *admin) addr() string {
	if a == nil {
		return ""
	}
	return a.address
}

func (a *admin) close() error {
	if a == nil {
		return nil
	}
	return a.server.Close()
}

// openAdmin begins to answer on the admin listener. What needs the node's parts
// is refused until the node has started.
func (n *Node) openAdmin() error {
	if n.cfg.AdminListen == "" {
		return nil
	}
	listener, err := n.listenAdmin()
	if err != nil {
		return err
	}
	n.admin = &admin{
		address: adminAddress(n.cfg.AdminListen, listener.Addr(), n.self.Address),
		server: adminhttp.Start(adminhttp.Options{
			Listener: listener, TLS: n.security.AdminTLS(), Admit: n.admitHTTP, Readiness: n.readiness, Metrics: n.metricsHandler(), Logger: n.log,
			Faults: n.deps.Faults,
		}),
	}
	return nil
}

// listenAdmin makes do with another port only where nobody named one: several
// nodes on a machine are told apart by --listen, and none should refuse to start
// for an address that was not asked for.
func (n *Node) listenAdmin() (net.Listener, error) {
	wanted := n.cfg.AdminListen
	listener, err := n.deps.Listen(wanted)
	if errors.Is(err, syscall.EADDRINUSE) && wanted == config.DefaultAdminListen {
		n.log.Warn("the default admin address is in use; listening on a free port instead (set --admin-listen to choose one)", "taken", wanted)
		listener, err = n.deps.Listen("127.0.0.1:0")
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s (--admin-listen): %w", wanted, err)
	}
	return listener, nil
}

// adminAddress is where the listener is reached: a port that was left open is
// filled in, and so is the host of a listener on all addresses.
func adminAddress(asked string, bound net.Addr, advertised string) string {
	host, port, err := net.SplitHostPort(asked)
	if err != nil {
		return asked
	}
	if _, p, err := net.SplitHostPort(bound.String()); err == nil { // in tests it may be no such address
		port = p
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if h, _, err := net.SplitHostPort(advertised); err == nil {
			host = h
		}
	}
	return net.JoinHostPort(host, port)
}

// hasStarted reports whether all parts of the node are there.
func (n *Node) hasStarted() bool {
	select {
	case <-n.started:
		return true
	default:
		return false
	}
}

// readiness is what /readyz shows. It answers from memory.
func (n *Node) readiness() adminhttp.Readiness {
	r := adminhttp.Readiness{Phase: phaseStarting, Shards: []adminhttp.Shard{}}
	if !n.hasStarted() {
		return r
	}
	r.Phase, r.Problem = n.phase(), n.security.Problem(n.now())
	r.Ready = r.Phase == phaseServing && r.Problem == ""
	for _, g := range n.store.Load().Groups() {
		r.Shards = append(r.Shards, shardReadiness(g.Status(), n.votes(g)))
	}
	if r.Ready {
		r.Unfinished = n.unfinished(r.Shards)
	}
	return r
}

// votes reports whether a replica is a voter. Neither source suffices alone: a removed replica is
// not told, and the map of a node that has just started is old.
func (n *Node) votes(g *raftstore.Group) bool {
	rec := g.Record()
	if mapped, ok := n.maps.Map().Shard(rec.Shard); ok && mapped.MemberEpoch >= rec.MemberEpoch {
		rec = mapped
	}
	member, ok := rec.On(n.self.ID)
	return ok && member.ID == g.Replica() && member.Role == shardmap.Voter
}

func shardReadiness(st raftstore.Status, votes bool) adminhttp.Shard {
	return adminhttp.Shard{
		Shard: uint64(st.Shard), Replica: uint64(st.Replica), State: st.State, Leader: string(st.Leader), Term: st.Term,
		Ready:    st.Ready || st.State == "follower" && st.Leader != "",
		CaughtUp: st.CaughtUp, NonVoter: !votes,
		Commit: st.Commit, Applied: st.Applied, NoQuorum: st.NoQuorumFor.Seconds(),
	}
}

// metricsHandler serves the registry. A group of metrics that cannot be had is
// left out; the rest is served.
func (n *Node) metricsHandler() http.Handler {
	return promhttp.HandlerFor(metrics.Registry(n.metricsSources()), promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: 4,
	})
}

// metricsSources are the parts of the node, once it has started.
func (n *Node) metricsSources() metrics.Sources {
	build := version.Get()
	build.Version = n.deps.Version
	return metrics.Sources{
		Build: build,
		Node:  onceStarted(n, n.facts),
		KV:    onceStarted(n, func() *kvserver.Server { return n.kv }),
		Store: onceStarted(n, n.store.Load),
	}
}

// onceStarted is a part of the node, and false before the node has started.
func onceStarted[T any](n *Node, part func() T) func() (T, bool) {
	return func() (is T, ok bool) {
		if !n.hasStarted() {
			return is, false
		}
		return part(), true
	}
}

func (n *Node) facts() metrics.NodeFacts {
	m := n.maps.Map()
	f := metrics.NodeFacts{
		Serving: n.phase() == phaseServing, MapEpoch: m.Epoch(),
		Ports: append(n.ports.connections(), n.limits.connections(n.servers.mux)), Users: n.limits.users.Limited(),
		UptimeSeconds: (n.deps.Clock.Mono() - n.startedAt).Seconds(),
	}
	if broker := n.ports.broker; broker != nil {
		f.PubSub = metrics.PubSub(broker.Stats())
	}
	if f.CertExpires = math.NaN(); n.security != nil {
		f.CertExpires = n.security.Set().Ends().NotAfter.Sub(n.now()).Seconds()
		f.CertFailures = n.security.ReloadFailures()
	}
	f.AccessVersion, f.AccessRefused = n.access.Held().GetVersion(), n.access.Refused()
	f.ClockOffset = n.clockCheck.Offset().Seconds()
	f.Backups = n.backups.Status()
	moves := n.controller.Stats()
	f.MovesDue, f.MovesStuck, f.MovedBytes, f.BytesDue = moves.MovesDue, moves.MovesStuck, moves.MovedBytes, moves.BytesDue
	f.ShardsInconsistent, f.VerifiedAge = len(n.verifications.divergences()), n.verifications.oldestAge()
	for _, q := range n.store.Load().Quarantined() {
		if q.Diverged() {
			f.ReplicasDiverged++
		}
	}
	if lacking := n.lacking.Load(); lacking != nil {
		f.ReplicasMissing = len(*lacking)
	}
	known, excused := map[shardmap.NodeID]bool{n.self.ID: true}, make(map[shardmap.NodeID]bool)
	for _, node := range m.Nodes() {
		known[node.ID] = true
		// A cordon cannot expire without the system shard, and must not silence the alerts forever.
		if node.CordonedUntil > uint64(n.now().UnixMicro()) {
			excused[node.ID] = true
		}
	}
	for _, member := range n.gossip.Members() {
		known[member.ID] = true
		f.MembersAlive++
		delete(excused, member.ID)
	}
	f.MembersKnown, f.CordonedDown = len(known), len(excused)
	for _, rec := range m.Records() {
		if _, here := rec.On(n.self.ID); here {
			f.ReplicasWanted++
		}
	}
	return f
}

// unfinished says what the next node of a rolling restart has to wait for although
// every replica here serves or follows a leader; empty when there is nothing.
func (n *Node) unfinished(shards []adminhttp.Shard) string {
	m := n.maps.Map()
	var missing, underReplicated []string
	for _, rec := range m.Records() {
		if _, wanted := rec.On(n.self.ID); wanted {
			if !n.hasAllVoters(rec) {
				underReplicated = append(underReplicated, fmt.Sprint(rec.Shard))
			}
			if _, here := n.group(rec.Shard); !here {
				missing = append(missing, fmt.Sprint(rec.Shard))
			}
		}
	}
	if len(missing) > 0 {
		return "this node is missing its replicas of these shards: " + strings.Join(missing, ", ")
	}
	if len(underReplicated) > 0 {
		return "these shards have fewer voters than the replication factor: " + strings.Join(underReplicated, ", ")
	}
	if lost, ok := predecessor(m, n.self); ok {
		return fmt.Sprintf("the replicas of node %s, which had its address, have not all been replaced: "+
			"a node that loses its data directory rejoins as a new, empty node and receives replicas gradually; see kvctl cluster plan", lost.Short())
	}
	// Without another node that leads a shard here, the others may just be down.
	if slices.ContainsFunc(shards, func(s adminhttp.Shard) bool { return s.Leader != "" && s.Leader != string(n.self.ID) }) {
		return cmp.Or(n.isolation(), lagging(shards))
	}
	return ""
}

// lagging names the voters that have not caught up; it is empty if there are none.
func lagging(shards []adminhttp.Shard) string {
	var ids []string
	for _, s := range shards {
		if !s.NonVoter && !s.CaughtUp {
			ids = append(ids, fmt.Sprint(s.Shard))
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "this node has not caught up on these shards: " + strings.Join(ids, ", ")
}

// predecessor is the node with replicas that the map has at the address of another one.
func predecessor(m *shardmap.Map, self shardmap.Node) (shardmap.NodeID, bool) {
	for _, node := range m.Nodes() {
		if node.Address != self.Address || node.ID == self.ID {
			continue
		}
		for _, rec := range m.Records() {
			if _, held := rec.On(node.ID); held {
				return node.ID, true
			}
		}
	}
	return "", false
}

// isolation says why this node is connected to none of the others.
func (n *Node) isolation() string {
	var why []string
	for _, l := range n.network.Links() {
		if l.Up {
			return ""
		}
		if l.Err != nil {
			node, _ := n.maps.Map().Node(l.Node)
			why = append(why, fmt.Sprintf("%s: %s", cmp.Or(node.Name, l.Node.Short()), l.Err))
		}
	}
	if len(why) == 0 {
		return "this node has not connected to any other node yet"
	}
	return "this node cannot connect to any other node: " + strings.Join(why, "; ")
}
