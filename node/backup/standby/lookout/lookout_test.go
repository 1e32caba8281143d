package lookout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

// cluster is a number of lookouts with a model of their network and location.
type cluster struct {
	nodes           []*node
	entry           *peerv1.BackupJob
	delay           func() // is called on the way of each request and of each response
	replaced        atomic.Bool
	listings, calls atomic.Int64
}

type node struct {
	locations.Storage
	clock.Clock
	*cluster
	lookout *Lookout
	site    atomic.Pointer[shardmap.Site]
	rate    float64 // of its clock
	// A blind node cannot read the location, and a deaf one gets no calls.
	blind, deaf atomic.Bool
	stale       error // says that its mount may list from a cache
}

var errDown = errors.New("unreachable")

func (n *node) Site() shardmap.Site        { return *n.site.Load() }
func (n *node) Anticipate(s shardmap.Site) { n.site.Store(&s) }
func (n *node) Boot() time.Duration        { return time.Duration(float64(n.Clock.Boot()) * n.rate) }
func (n *node) serves() bool               { return n.Site().Successor == "" && n.lookout.CheckLease() == nil }

func (n *node) CheckFresh() error { return n.stale }

func (n *node) Put(context.Context, string, []byte) error { return nil }

// Get returns an object that serves as the decision and as the notice.
func (n *node) Get(context.Context, string) ([]byte, error) {
	return []byte(`{"primary":"east","successor":"west"}`), nil
}

func (n *node) NamesAfter(context.Context, string, string) ([]string, error) {
	n.listings.Add(1)
	n.delay()
	defer n.delay()
	switch {
	case n.blind.Load():
		return nil, errDown
	case n.replaced.Load():
		return []string{backup.NoticeName("east")}, nil
	}
	return []string{"role-east-000001", n.entry.Marker}, nil
}

func (n *node) receive(handle func() (*peerv1.RoleReport, error)) (*peerv1.RoleReport, error) {
	n.calls.Add(1)
	n.delay()
	defer n.delay()
	if n.deaf.Load() {
		return nil, errDown
	}
	return handle()
}

func (n *node) TellRole(ctx context.Context, req *peerv1.TellRoleRequest, _ ...grpc.CallOption) (*peerv1.RoleReport, error) {
	return n.receive(func() (*peerv1.RoleReport, error) { return n.lookout.TellRole(ctx, req) })
}

func (n *node) AskRole(ctx context.Context, req *peerv1.AskRoleRequest, _ ...grpc.CallOption) (*peerv1.RoleReport, error) {
	return n.receive(func() (*peerv1.RoleReport, error) { return n.lookout.AskRole(ctx, req) })
}

func newCluster(t *testing.T, nodes int, lease time.Duration) *cluster {
	c := &cluster{delay: func() { time.Sleep(10 * time.Millisecond) }}
	c.entry = &peerv1.BackupJob{
		Schedule: &adminv1.BackupSchedule{Location: "/east", Continuous: true}, Marker: "schedule-1",
		Lease: &peerv1.PrimaryLease{LengthUs: lease.Microseconds()},
	}
	spec := shardmap.MapSpec{ClusterID: "east", Epoch: 1, ReplicationFactor: 1, Level: shardmap.NewestLevel}
	for i := range nodes {
		name := fmt.Sprintf("n%02d", i)
		spec.Nodes = append(spec.Nodes, shardmap.Node{ID: shardmap.NodeID(name), Name: name, Address: name + ".test:1"})
	}
	m, err := shardmap.NewMap(spec)
	if err != nil {
		t.Fatal(err)
	}
	byID := make(map[shardmap.NodeID]*node)
	for _, member := range spec.Nodes {
		n := &node{Clock: clock.NewVirtual(), cluster: c, rate: 1}
		n.Anticipate(shardmap.Site{})
		n.lookout = New(Options{
			Self: member.ID, Guard: n, Clock: n, Now: time.Now, Found: func() {}, Logger: slog.New(slog.DiscardHandler),
			Map:   func() *shardmap.Map { return m },
			Entry: func() *peerv1.BackupJob { return c.entry },
			Open:  func(string) (locations.Storage, error) { return n, nil },
			Peer:  func(id shardmap.NodeID) Peer { return byID[id] },
		})
		byID[member.ID] = n
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (c *cluster) start(t *testing.T) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, n := range c.nodes {
		running.Go(func() { n.lookout.Run(t.Context()) })
	}
	time.Sleep(5 * time.Second)
}

func (c *cluster) serving() (count int) {
	for _, n := range c.nodes {
		if n.serves() {
			count++
		}
	}
	return count
}

func TestOneNodeLooksInAClusterOfAnySize(t *testing.T) {
	for _, nodes := range []int{3, 48} {
		for _, lease := range []time.Duration{0, backup.MinLease} {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, nodes, lease)
				c.start(t)
				for _, blinded := range []bool{false, true} {
					c.nodes[0].blind.Store(blinded)
					time.Sleep(3 * Every)
					c.listings.Store(0)
					reports := int64(auditEvery * (nodes - 1)) // Each other node audits once.
					time.Sleep(time.Duration(reports) * Every)
					if got := c.listings.Load(); got != reports*11/10 || c.serving() != nodes {
						t.Errorf("with a lease of %v, %d of %d nodes serve after %d listings, want %d and a tenth more", lease, c.serving(), nodes, got, reports)
					}
				}
			})
		}
	}
}

func TestNothingHappensWithoutAContinuousSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		c.entry.Schedule.Continuous = false
		c.start(t)
		if c.listings.Load()+c.calls.Load() != 0 {
			t.Errorf("%d listings and %d calls", c.listings.Load(), c.calls.Load())
		}
	})
}

func TestSB10_WhatTheLastNodeSeesReachesAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 48, backup.MinLease)
		c.start(t)
		for _, n := range c.nodes[:47] {
			n.blind.Store(true)
		}
		c.nodes[1].deaf.Store(true)
		for range 30 {
			time.Sleep(time.Second)
			if c.serving() != 48 {
				t.Fatalf("only %d nodes have kept their lease", c.serving())
			}
		}
		c.replaced.Store(true)
		time.Sleep(2*Every + grace)
		if c.serving() != 0 {
			t.Errorf("%d nodes serve beside the successor", c.serving())
		}
	})
}

// Every step may take longer than the lease, and no timeout ends it, as in a paused process. The clocks run up
// to a tenth slower than the successor's. Nobody sees the claim, so the nodes only have each other's reports.
func TestSB11_NoDelayExtendsALease(t *testing.T) {
	var atRisk int
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			lease := backup.Lease{Length: []time.Duration{backup.MinLease, time.Minute}[seed%2]}
			c := newCluster(t, 3, lease.Length)
			for _, n := range c.nodes {
				n.rate = []float64{1, 1 / 1.1}[rng.IntN(2)]
				n.blind.Store(rng.IntN(3) == 0)
			}
			var mu sync.Mutex
			c.delay = func() {
				mu.Lock()
				longest := []time.Duration{time.Millisecond, time.Millisecond, time.Second, 15 * time.Second}[rng.IntN(4)]
				delay := time.Duration(rng.Int64N(int64(longest)))
				mu.Unlock()
				time.Sleep(delay)
			}
			c.start(t)
			time.Sleep(20 * time.Second)
			for _, n := range c.nodes {
				n.blind.Store(true)
			}
			atRisk += c.serving()
			time.Sleep(lease.Wait() - wire.LeaseDuration) // a client's cache can outlast the node
			for range 60 {
				if c.serving() != 0 {
					t.Fatalf("seed %d: a node serves beside the successor", seed)
				}
				time.Sleep(time.Second / 2)
			}
		})
	}
	if atRisk < 200 {
		t.Errorf("only %d nodes had a lease at the time of the claim", atRisk)
	}
}

func TestALeaseNeedsFreshListingsOnEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		for i, n := range c.nodes {
			n.stale = errors.New("mounted with nocto")
			if err := c.nodes[0].lookout.Renew(t.Context()); !errors.Is(err, n.stale) {
				t.Errorf("with such a mount on node %d: got %v", i, err)
			}
			n.stale = nil
		}
		if err := c.nodes[0].lookout.Renew(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
