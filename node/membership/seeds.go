package membership

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// Seeds are the nodes given by --join, known by address only.
type Seeds struct {
	addresses []string
	self      shardmap.NodeID
	pool      *peers.Pool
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

// NewSeeds returns seeds that have not been contacted yet.
func NewSeeds(addresses []string, self shardmap.NodeID, pool *peers.Pool, logger *slog.Logger) *Seeds {
	return &Seeds{addresses: addresses, self: self, pool: pool, logger: logger, answers: make(map[string]seedAnswer)}
}

// ForGossip returns all gossip addresses known here. Gossip forgets nodes that were dead
// for long, and without these nobody would contact them again.
func (s *Seeds) ForGossip(m *shardmap.Map) []string {
	seeds := s.gossipAddresses()
	for _, node := range m.Nodes() {
		if node.ID != s.self && node.Gossip != "" {
			seeds = append(seeds, node.Gossip)
		}
	}
	return seeds
}

// contact asks every seed that has not answered yet, or belonged to no cluster
// when it did, and gives the addresses of those that answer to gossip. It reports
// whether all have answered.
func (s *Seeds) contact(ctx context.Context, joinGossip func([]string)) bool {
	var open []string
	for _, address := range s.addresses {
		if a, ok := s.answer(address); !ok || (a.cluster == "" && a.node != s.self) {
			open = append(open, address)
		}
	}
	fanout.Each(fanout.AtOnce, open, func(_ int, address string) { s.ask(ctx, address, joinGossip) })
	return !slices.ContainsFunc(s.addresses, func(address string) bool {
		_, ok := s.answer(address)
		return !ok
	})
}

func (s *Seeds) answer(address string) (seedAnswer, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, ok := s.answers[address]
	return a, ok
}

func (s *Seeds) ask(ctx context.Context, address string, joinGossip func([]string)) {
	seed := adminv1.NewAdminClient(s.pool.ToAddress(address, peers.StatusTimeout, wire.Unsent))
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
		joinGossip([]string{a.gossip})
	}
}

// unheard says why each seed does not answer; empty if one has, or there are none.
func (s *Seeds) unheard() string {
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
func (s *Seeds) inCluster() []string {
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

func (s *Seeds) empty() bool { return len(s.addresses) == 0 }

// gossipAddresses are those of the seeds, for when this node sees nobody by gossip.
func (s *Seeds) gossipAddresses() []string {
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

func (s *Seeds) join(ctx context.Context, address string, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	return peerv1.NewPeerClient(s.pool.ToAddress(address, peers.ChangeTimeout, wire.MaybeSent)).Join(ctx, req)
}

// checkClusters returns an error of kind WrongCluster when --join must be a mistake: the
// seeds belong to several clusters and this node to none, or all seeds belong to another
// cluster and this node sees no other member of its own. Some stale addresses among good
// ones are no error.
func (s *Seeds) checkClusters(own string, othersSeen bool) error {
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
