package sentinel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/ports/resp/topology"
	"github.com/ringfort/ringfort/node/status/serving"
	"github.com/ringfort/ringfort/shardmap"
)

// world is a cluster of monitors in a bubble. A node's address is a letter.
type world struct {
	t     *testing.T
	mu    sync.Mutex // guards the fields of the nodes too
	nodes []*node

	notPrimary bool
	purpose    *Purpose // nil for Production
}

const loopbackAddress = "127.0.0.1:7701"

type node struct {
	*world
	address string
	monitor *Monitor // nil while it is down
	stop    func()

	cut      string        // the nodes that it cannot reach, in both directions
	delay    time.Duration // of its answers
	leads    bool          // it finds leaders for all slots, whomever it reaches
	draining string        // according to its map
	cordoned string
	loopback bool // its plain port has loopbackAddress

	unaware    bool // its verdict has yet to notice a partition
	leaderless bool // its verdict finds no leader, whomever it reaches

	events                  []string
	resubscribed, abandoned int
}

func (n *node) id() shardmap.NodeID { return shardmap.NodeID(strings.Repeat(n.address, 32)) }

func (w *world) do(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// verdict notices a partition at once, unless the node is unaware.
func (n *node) verdict() (v serving.Verdict) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.notPrimary {
		v.NotPrimary = errors.New("a standby")
	}
	reaches := func(p *node) bool {
		return p != n && !strings.Contains(n.cut, p.address) && !strings.Contains(p.cut, n.address)
	}
	if n.leaderless || !n.unaware && !n.leads && !slices.ContainsFunc(n.nodes, reaches) {
		v.Problem = serving.NoLeader
	}
	return v
}

func (w *world) askPurpose(context.Context) Purpose {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.purpose == nil {
		return Production
	}
	return *w.purpose
}

func (n *node) Announce(name, from, to string) {
	n.do(func() { n.events = append(n.events, name+" "+from+" "+to) })
}
func (n *node) DisconnectSubscribers() { n.do(func() { n.resubscribed++ }) }
func (n *node) DisconnectAll(string)   { n.do(func() { n.abandoned++ }) }

// seen returns a copy of the node's fields.
func (n *node) seen() (now node) {
	n.do(func() { now = *n })
	return now
}

func withNodes(t *testing.T, test func(w *world, a, b, c *node)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		for address := range strings.SplitSeq("abc", "") {
			w.nodes = append(w.nodes, &node{world: w, address: address})
		}
		for _, n := range w.nodes {
			n.start()
		}
		test(w, w.nodes[0], w.nodes[1], w.nodes[2])
	})
}

// ownClock begins at zero, so a node that starts later has a clock that is behind.
type ownClock struct{ began time.Time }

func (c ownClock) Boot() time.Duration { return time.Since(c.began) }
func (c ownClock) Mono() time.Duration { return c.Boot() }
func (c ownClock) WallMicros() uint64  { return uint64(c.Boot().Microseconds()) }

func (n *node) start() {
	m := New(Options{
		Self: n.id(), Verdict: n.verdict, Purpose: n.askPurpose, Map: n.shardMap, Topology: n.topology, Exchange: n.exchange,
		ElectionTimeout: func() time.Duration { return time.Second }, Clock: ownClock{time.Now()}, Logger: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(n.t.Context())
	n.do(func() { n.monitor, n.stop = m, cancel })
	go m.Run(ctx, n)
}

func (n *node) kill() { n.do(func() { n.stop(); n.monitor = nil }) }

func (n *node) shardMap() *shardmap.Map {
	spec := shardmap.MapSpec{ClusterID: strings.Repeat("1", 32), Epoch: 1, ReplicationFactor: 3}
	for _, p := range n.nodes {
		spec.Nodes = append(spec.Nodes, shardmap.Node{
			ID: p.id(), Name: p.address, Address: p.address + ":1",
			Draining: strings.Contains(n.seen().draining, p.address), CordonedUntil: uint64(strings.Count(n.seen().cordoned, p.address)),
		})
	}
	shards, err := shardmap.NewMap(spec)
	if err != nil {
		n.t.Error(err)
	}
	return shards
}

func (n *node) exchange(ctx context.Context, id shardmap.NodeID, chosen []*peerv1.SentinelMaster) (*peerv1.LeadershipsResponse, error) {
	to := n.nodes[id[0]-'a'].seen()
	if to.monitor == nil || strings.Contains(n.seen().cut, to.address) || strings.Contains(to.cut, n.address) {
		return nil, context.DeadlineExceeded
	}
	if id != n.id() && to.delay > 0 {
		if err := clock.Sleep(ctx, to.delay); err != nil {
			return nil, err
		}
	}
	report := &peerv1.LeadershipsResponse{RedisAddress: to.address}
	if to.loopback {
		report.RedisAddress = loopbackAddress
	}
	report.Sentinel = to.monitor.Exchange(chosen)
	return report, nil
}

func (n *node) topology(ctx context.Context) *topology.Topology {
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	t := &topology.Topology{Reports: make(map[shardmap.NodeID]*peerv1.LeadershipsResponse)}
	for _, p := range n.nodes {
		if report, err := n.exchange(ctx, p.id(), nil); err == nil {
			t.Reports[p.id()] = report
		}
	}
	if !n.seen().leads {
		t.Leaderless = shardmap.Slots
	}
	return t
}

func (n *node) masterOf(name string) string {
	return n.monitor.Advise(n.t.Context(), name).Master.GetAddress()
}

// masters returns the masters of the names "0" to "39" as one letter each.
func (n *node) masters() (letters string) {
	for i := range 40 {
		letters += n.masterOf(fmt.Sprint(i))
	}
	return letters
}

// settled returns the masters on which the nodes agree after some time.
func (w *world) settled(nodes ...*node) string {
	w.t.Helper()
	time.Sleep(20*time.Second + time.Millisecond)
	masters := nodes[0].masters()
	for _, n := range nodes {
		if got := n.masters(); got != masters || got == "" {
			w.t.Fatalf("%s names %q and %s names %q", nodes[0].address, masters, n.address, got)
		}
	}
	return masters
}

// wantMoved checks that the names of one master have moved and no others, and that n announced each once.
func (n *node) wantMoved(before, lost string) {
	n.t.Helper()
	var want []string
	for i, to := range strings.Split(n.masters(), "") {
		from := before[i : i+1]
		if (from != to) != (from == lost) {
			n.t.Fatalf("without %q, the masters went from %s to %s", lost, before, n.masters())
		}
		if from != to {
			want = append(want, fmt.Sprint(i, " ", from, " ", to))
		}
	}
	got := slices.DeleteFunc(slices.Sorted(slices.Values(n.seen().events)), func(e string) bool { return strings.HasPrefix(e, DefaultName) })
	if slices.Sort(want); !slices.Equal(got, want) {
		n.t.Errorf("%s announced %q, want %q", n.address, got, want)
	}
}
