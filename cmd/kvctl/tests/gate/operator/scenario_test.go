package operator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// The kinds of partition. Consecutive seeds take them in turn.
const (
	full     = "full"      // a minority is cut off, and packets are dropped
	rejected = "rejecting" // the same with a firewall that refuses connections, like a stopped process
	partial  = "partial"   // some pairs of nodes are disconnected
	oneWay   = "one-way"   // packets of a minority are dropped in one direction
	noDial   = "no-dial"   // a minority cannot open connections, but accepts them
)

var kinds = []string{full, rejected, partial, oneWay, noDial}

// scenario is a cluster, a fault, and the writes that were acknowledged.
type scenario struct {
	*nodetest.Cluster
	t    *testing.T
	rng  *rand.Rand
	kind string
	// cut are the nodes that the fault affects most, and hidden those that the operator cannot reach.
	cut, hidden []int

	writer   *client.Client
	attempts int
	acked    []string
}

func newScenario(t *testing.T, seed uint64) *scenario {
	s := &scenario{t: t, rng: rand.New(rand.NewPCG(seed, 0)), kind: kinds[seed%uint64(len(kinds))]}
	nodes := 3 + 2*s.rng.IntN(2)
	s.Cluster = nodetest.Start(t, nodetest.Options{Nodes: nodes, Shards: nodes/2 + 1, Seed: seed})
	minority := func() []int { return s.rng.Perm(nodes)[:1+s.rng.IntN(nodes/2)] }
	s.cut = minority()
	// Behind a rejecting firewall, a node that nobody reaches looks exactly like a stopped one.
	if s.kind != rejected {
		s.hidden = [][]int{nil, minority(), nil, s.cut}[seed/uint64(len(kinds))%4]
	}
	s.writer = s.client()
	return s
}

func (s *scenario) String() string {
	return fmt.Sprintf("%d nodes, %s partition of %s, hidden from the operator: %s", len(s.Servers), s.kind, s.names(s.cut), s.names(s.hidden))
}

func (s *scenario) names(nodes []int) (names []string) {
	for _, i := range nodes {
		names = append(names, s.Servers[i].Name)
	}
	return names
}

func (s *scenario) addresses(nodes []int) string {
	var addresses []string
	for _, i := range nodes {
		addresses = append(addresses, s.Servers[i].Address())
	}
	return strings.Join(addresses, ",")
}

// client opens a client that reaches all nodes.
func (s *scenario) client() *client.Client {
	c, err := client.Open(s.t.Context(), "kv://"+s.addresses(s.rng.Perm(len(s.Servers))), client.WithDialer(s.Dial))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// dialAsOperator gets no response from the hidden nodes.
func (s *scenario) dialAsOperator(ctx context.Context, address string) (net.Conn, error) {
	if slices.ContainsFunc(s.hidden, func(i int) bool { return s.Servers[i].Address() == address }) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Dial(ctx, address)
}

func (s *scenario) partition() {
	outbound := s.rng.IntN(2) == 0
	for _, a := range s.cut {
		others := slices.DeleteFunc(s.rng.Perm(len(s.Servers)), func(b int) bool { return slices.Contains(s.cut, b) })
		if s.kind == partial {
			others = others[:1+s.rng.IntN(len(others)-1)]
		}
		for _, b := range others {
			switch {
			case s.kind == noDial:
			case s.kind != oneWay:
				s.Network.CutBoth(a, b)
			case outbound:
				s.Network.Cut(a, b)
			default:
				s.Network.Cut(b, a)
			}
		}
		if why := map[string]error{rejected: syscall.ECONNREFUSED, noDial: syscall.EHOSTUNREACH}[s.kind]; why != nil {
			s.Network.Refuse(a, &net.OpError{Op: "dial", Net: "tcp", Err: why})
			s.Network.Reset(a)
		}
	}
}

func (s *scenario) heal() {
	for a := range s.Servers {
		s.Network.Refuse(a, nil)
		for b := range a {
			s.Network.HealBoth(a, b)
		}
	}
}

// write puts new keys into all shards, and returns how many were acknowledged.
func (s *scenario) write() (acked int) {
	const keys = 8
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
	defer cancel()
	results := make(chan string, keys)
	for range keys {
		s.attempts++
		key := fmt.Sprint("key-", s.attempts)
		go func() {
			if _, err := s.writer.Put(ctx, key, []byte(key)); err != nil {
				key = ""
			}
			results <- key
		}()
	}
	for range keys {
		if key := <-results; key != "" {
			s.acked, acked = append(s.acked, key), acked+1
		}
	}
	return acked
}

// checkWrites heals the network, gives the cluster time to discard what it has given up, and reads.
func (s *scenario) checkWrites() {
	s.heal()
	time.Sleep(15 * time.Second)
	reader := s.client()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var lost []string
	for _, key := range s.acked {
		switch item, err := reader.Get(ctx, key); {
		case errors.Is(err, client.ErrNotFound), err == nil && string(item.Value) != key:
			lost = append(lost, key)
		case err != nil:
			s.t.Fatalf("after the partition: %v", err)
		}
	}
	if len(lost) > 0 {
		s.t.Errorf("%d of %d acknowledged writes are lost: %v", len(lost), len(s.acked), lost)
	}
}
