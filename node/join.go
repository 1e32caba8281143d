package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// This file says how this node becomes and stays a member of a cluster.

const (
	// minJoinPause and maxJoinPause bound the pause between two attempts; it doubles from
	// one to the other while an attempt leaves something to do.
	minJoinPause = 100 * time.Millisecond
	maxJoinPause = 5 * time.Second
	// seedsTimeout is how long the nodes of --join may be silent before the log says so, and
	// seedsReminder how long until it does again.
	seedsTimeout  = 3 * time.Second
	seedsReminder = time.Minute
	// registerPause is the least time between two corrections of this node's entry. Two processes with
	// one id would otherwise overwrite each other's address in a tight loop until one of them exits.
	registerPause = time.Second
)

// join makes this node a member and keeps it one: it contacts the nodes named by --join,
// joins their cluster if it belongs to none, starts a plan that others have started, and
// keeps its entry in the registry up to date. It waits while there is nothing to do.
func (n *Node) join(ctx context.Context) {
	pause, began, told := minJoinPause, time.Now(), time.Time{}
	var registered time.Time
	for {
		changed, mapChanged := n.changed.next(), n.maps.changed.next()
		done := n.joinOnce(ctx, &registered)
		if why := n.seeds.unheard(); why != "" && n.clusterID() == "" && time.Since(began) >= seedsTimeout && time.Since(told) >= seedsReminder {
			told = time.Now()
			n.log.Warn("this node has not joined a cluster yet because no --join address responds; correct --join "+
				"or, if the cluster has certificates, give this node one with --certs", "answers", why)
		}
		var again <-chan time.Time
		if !done {
			again = time.After(pause/2 + rand.N(pause))
			pause = min(2*pause, maxJoinPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-changed:
			pause = minJoinPause
		case <-mapChanged:
			pause = minJoinPause
		}
	}
}

// joinOnce does what can be done now and reports whether nothing is left.
func (n *Node) joinOnce(ctx context.Context, registered *time.Time) (done bool) {
	seedsDone := n.seeds.contact(ctx)
	if err := n.seeds.checkClusters(n.clusterID(), n.seesOtherMembers()); err != nil {
		n.fail(err)
		return true
	}
	switch {
	case n.clusterID() != "":
		return n.register(ctx, registered) && seedsDone
	case n.dir.Plan() != nil:
		n.startIfOthersHave(ctx)
		return n.clusterID() != "" && seedsDone
	default:
		n.joinThroughSeed(ctx)
		// A seed may belong to a cluster later than now.
		return n.clusterID() == "" && n.seeds.empty()
	}
}

// seesOtherMembers reports whether gossip sees another live node of this cluster.
func (n *Node) seesOtherMembers() bool {
	cluster := n.clusterID()
	for _, m := range n.gossip.Members() {
		if m.ID != n.self.ID && m.Cluster == cluster && cluster != "" {
			return true
		}
	}
	return false
}

// register writes this node's entry if the map has a different one, and reports whether
// the map's is right. So a node that was restarted at another address updates the map.
// last is when it wrote the entry before.
func (n *Node) register(ctx context.Context, last *time.Time) bool {
	m := n.maps.Map()
	if m == nil {
		return true // the map's arrival comes back here
	}
	if entry, ok := m.Node(n.self.ID); ok && isEntryOf(entry, n.self) {
		n.removed.Store(false)
		return true
	}
	if time.Since(*last) < registerPause {
		return false
	}
	resp, err := n.registerNode(ctx, n.joinRequest(), 0)
	if kverr.KindOf(err) == kverr.Conflict { // it was removed, for good
		if !n.removed.Swap(true) {
			n.log.Error("this node was removed and no longer serves requests; stop it", "reason", err)
		}
		return true
	}
	if err != nil {
		n.log.Debug("could not register this node", "error", err)
		return false
	}
	*last = time.Now()
	n.takeMap(resp)
	return false // until the map has the entry
}

// isEntryOf reports whether the map has of a node what that says of itself. Whether it is
// drained or cordoned others decide.
func isEntryOf(entry, node shardmap.Node) bool {
	entry.Draining, entry.CordonedUntil = node.Draining, node.CordonedUntil
	return entry == node
}

// startIfOthersHave finishes a formation whose coordinator died before it reached
// this node: one started node is proof that all accepted (F1).
func (n *Node) startIfOthersHave(ctx context.Context) {
	cluster := n.dir.Plan().GetClusterId()
	for _, info := range n.dir.Plan().GetNodes() {
		id := shardmap.NodeID(info.GetId())
		if id == n.self.ID {
			continue
		}
		held, err := n.planOf(ctx, id)
		if err != nil || held.Cluster != cluster {
			continue
		}
		if err := n.member.Start(ctx, cluster); err != nil {
			n.log.Warn("could not start in the cluster whose formation plan this node accepted", "cluster", cluster, "error", err)
		}
		return
	}
}

// joinThroughSeed makes this node a member of the cluster of a seed.
func (n *Node) joinThroughSeed(ctx context.Context) {
	for _, seed := range n.seeds.inCluster() {
		resp, err := n.seeds.join(ctx, seed, n.joinRequest())
		if err != nil {
			n.log.Warn("joining", "seed", seed, "error", err)
			continue
		}
		if err := n.member.Adopt(ctx, resp.GetClusterId()); err != nil {
			n.log.Error("joining", "seed", seed, "error", err)
			continue
		}
		n.log.Info("joined", "cluster", resp.GetClusterId(), "seed", seed)
		n.takeMap(resp)
		return
	}
}

func (n *Node) joinRequest() *peerv1.JoinRequest {
	return &peerv1.JoinRequest{Format: peerFormat, ClusterId: n.clusterID(), Node: wire.NodeToProto(n.self), NewestLevel: uint32(n.newestLevel())}
}

func (n *Node) takeMap(resp *peerv1.JoinResponse) {
	m, err := wire.MapFromProto(resp.GetMap())
	if err != nil {
		n.log.Warn("the shard map in the join response is invalid", "error", err)
		return
	}
	n.maps.offer(m)
}

// seeds are the nodes given by --join, known by address only.
type seeds struct {
	addresses []string
	self      shardmap.NodeID
	pool      *peers.Pool
	gossip    func(addresses []string) // joins gossip there
	logger    *slog.Logger

	mu      sync.Mutex
	answers map[string]seedAnswer // by address
	silent  map[string]error      // why one has not answered yet, by address
}

type seedAnswer struct {
	node    shardmap.NodeID
	cluster string
	gossip  string
}

// contact asks every seed that has not answered yet, or belonged to no cluster
// when it did, and gives the addresses of those that answer to gossip. It reports
// whether all have answered.
func (s *seeds) contact(ctx context.Context) bool {
	var open []string
	for _, address := range s.addresses {
		if a, ok := s.answer(address); !ok || (a.cluster == "" && a.node != s.self) {
			open = append(open, address)
		}
	}
	fanout.Each(fanout.AtOnce, open, func(_ int, address string) { s.ask(ctx, address) })
	return !slices.ContainsFunc(s.addresses, func(address string) bool {
		_, ok := s.answer(address)
		return !ok
	})
}

func (s *seeds) answer(address string) (seedAnswer, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, ok := s.answers[address]
	return a, ok
}

func (s *seeds) ask(ctx context.Context, address string) {
	seed := adminv1.NewAdminClient(s.pool.ToAddress(address, statusTimeout, wire.Unsent))
	resp, err := seed.NodeStatus(ctx, &adminv1.NodeStatusRequest{})
	if err != nil {
		s.logger.Debug("a seed node is unreachable", "seed", address, "error", err)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.silent == nil {
			s.silent = make(map[string]error)
		}
		s.silent[address] = err
		return
	}
	a := seedAnswer{
		node: shardmap.NodeID(resp.GetNode().GetId()), cluster: resp.GetClusterId(), gossip: resp.GetNode().GetGossipAddress(),
	}
	s.mu.Lock()
	_, again := s.answers[address]
	s.answers[address] = a
	s.mu.Unlock()
	if a.node != s.self && a.gossip != "" && !again {
		s.gossip([]string{a.gossip})
	}
}

// unheard says why each seed does not answer; empty if one has, or there are none.
func (s *seeds) unheard() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var says []string
	for _, address := range s.addresses {
		if a, ok := s.answers[address]; ok && a.node != s.self {
			return ""
		}
		if err := s.silent[address]; err != nil {
			says = append(says, fmt.Sprintf("%s: %v", address, err))
		}
	}
	return strings.Join(says, "; ")
}

// inCluster returns the seeds that belong to a cluster.
func (s *seeds) inCluster() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var in []string
	for _, address := range s.addresses {
		if a := s.answers[address]; a.cluster != "" && a.node != s.self {
			in = append(in, address)
		}
	}
	return in
}

func (s *seeds) empty() bool { return len(s.addresses) == 0 }

// gossipAddresses are those of the seeds, for when this node sees nobody by gossip.
func (s *seeds) gossipAddresses() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var known []string
	for _, a := range s.answers {
		if a.gossip != "" && a.node != s.self {
			known = append(known, a.gossip)
		}
	}
	return known
}

func (s *seeds) join(ctx context.Context, address string, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	return peerv1.NewPeerClient(s.pool.ToAddress(address, changeTimeout, wire.MaybeSent)).Join(ctx, req)
}

// checkClusters returns an error of kind WrongCluster when --join must be a mistake: the
// seeds belong to several clusters and this node to none, or all seeds belong to another
// cluster and this node sees no other member of its own. Some stale addresses among good
// ones are no error.
func (s *seeds) checkClusters(own string, othersSeen bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	byCluster := make(map[string][]string)
	others := 0
	for _, address := range s.addresses {
		a, ok := s.answers[address]
		if ok && a.node == s.self {
			continue
		}
		others++
		if a.cluster != "" {
			byCluster[a.cluster] = append(byCluster[a.cluster], address)
		}
	}
	if own == "" {
		if len(byCluster) > 1 {
			return kverr.New(kverr.WrongCluster, "the nodes given by --join belong to different clusters (%s): list nodes of only one cluster",
				listClusters(byCluster))
		}
		return nil
	}
	foreign := 0
	for cluster, addresses := range byCluster {
		if cluster != own {
			foreign += len(addresses)
		}
	}
	if others == 0 || foreign < others || othersSeen {
		return nil
	}
	return kverr.New(kverr.WrongCluster, "this node belongs to cluster %s, but the nodes given by --join belong to another (%s): "+
		"correct --join, or empty the data directory to join as a new node", own, listClusters(byCluster))
}

func listClusters(byCluster map[string][]string) string {
	var parts []string
	for cluster, addresses := range byCluster {
		parts = append(parts, fmt.Sprintf("%s: %s", cluster, strings.Join(addresses, ", ")))
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}

// lookupTimeout bounds the look-up of the node's own name.
const lookupTimeout = 10 * time.Second

// checkAdvertised warns when the advertised name has no address here. It may have one
// later, or elsewhere, so the node goes on.
func (n *Node) checkAdvertised(ctx context.Context) {
	host, _, err := net.SplitHostPort(n.self.Address)
	if err != nil || n.deps.Resolver == nil {
		return
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if _, err := n.deps.Resolver.LookupNetIP(ctx, "ip", host); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		n.log.Warn("the advertised host name does not resolve on this machine; if other machines cannot resolve it either, this node is unreachable (see --advertise)",
			"address", n.self.Address, "error", err)
	}
}
