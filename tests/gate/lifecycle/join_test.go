package lifecycle

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestNodeJoinsLaterAndHoldsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		c.Client(t, 0).MustPut("key", "value")
		late := c.Add()
		late.Configure(nodetest.WithSeeds(c.Servers[1]))
		if err := late.Start(); err != nil {
			t.Fatal(err)
		}
		registered := func() bool {
			for _, s := range c.Servers {
				if entry, ok := s.Node().Map().Node(late.Node().Self().ID); !ok || entry != late.Node().Self() {
					return false
				}
			}
			return true
		}
		nodetest.Await(t, "the new node in every map", registered)
		c.Client(t, 3).WantValue("key", "value") // any node takes any request
		var note string
		for _, n := range c.Client(t, 0).Status().GetNodes() {
			if n.GetNode().GetName() == late.Name {
				note = n.GetNote()
			}
		}
		if !strings.HasPrefix(note, "has no replicas yet") {
			t.Errorf("note %q", note)
		}
		// It stays a member across a crash, and its new address gets about.
		late.Crash(0, nil)
		late.Move("late.test:1", "late.test:2")
		if err := late.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "its new address in every map", registered)
	})
}

// A node that nobody answers says after some seconds whom it waits for, and what to look at.
func TestANodeSaysWhomItWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log nodetest.LogBuffer
		c := nodetest.New(t, nodetest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Nodes: 1})
		alone := c.Servers[0]
		if err := alone.Stop(); err != nil {
			t.Fatal(err)
		}
		alone.Configure(func(c *config.Config) { c.Join = []string{"nobody:1"} })
		if err := alone.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if said := log.String(); !strings.Contains(said, "nobody:1") || !strings.Contains(said, "--join") || !strings.Contains(said, "--certs") {
			t.Errorf("after 10 s it has said:\n%s", said)
		}
	})
}

// A wiped directory is a new node: the old entry stays, a new one appears.
func TestWipedNodeIsANewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		wiped := c.Servers[2]
		old := wiped.Node().Self().ID
		wiped.Crash(0, nil)
		wiped.Wipe()
		wiped.Configure(nodetest.WithSeeds(c.Servers[0]))
		if err := wiped.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the new node in the map", func() bool {
			_, ok := c.Servers[0].Node().Map().Node(wiped.Node().Self().ID)
			return ok
		})
		if wiped.Node().Self().ID == old {
			t.Fatal("it came back under the id it had voted with")
		}
		if groups := wiped.Node().Store().Groups(); len(groups) != 0 {
			t.Fatalf("it runs %d replicas that it has never had", len(groups))
		}
	})
}

func TestJoiningTheWrongClusterIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// One network, two clusters of one node each.
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, ReplicationFactor: 1, Shards: 1})
		a, b, blank := c.Servers[0], c.Servers[1], c.Servers[2]
		for _, s := range []*nodetest.Server{a, b} {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			if _, err := c.Init(t.Context(), s.Index); err != nil {
				t.Fatal(err)
			}
			if s == a {
				if err := s.Stop(); err != nil { // so that b's init does not see it
					t.Fatal(err)
				}
			}
		}
		if err := a.Start(); err != nil {
			t.Fatal(err)
		}
		blank.Configure(nodetest.WithSeeds(a, b))
		if err := blank.Start(); err != nil {
			t.Fatal(err)
		}
		<-blank.Done()
		if err := blank.Stop(); !errors.Is(err, kverr.WrongCluster) || !strings.Contains(err.Error(), b.Address()) {
			t.Fatalf("seeds of two clusters: %v", err)
		}
		if err := a.Stop(); err != nil {
			t.Fatal(err)
		}
		a.Configure(nodetest.WithSeeds(b))
		if err := a.Start(); err != nil {
			t.Fatal(err)
		}
		<-a.Done()
		if err := a.Stop(); !errors.Is(err, kverr.WrongCluster) || !strings.Contains(err.Error(), b.Address()) {
			t.Fatalf("a member sent to another cluster: %v", err)
		}
	})
}

func TestInitIsRefusedOnANodeThatShouldJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		late := c.Add()
		if err := late.Start(); err != nil {
			t.Fatal(err)
		}
		_, err := c.Client(t, late.Index).Init(t.Context(), &adminv1.InitRequest{})
		err = wire.ErrorFromStatus(err, wire.MaybeSent)
		if !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), "--join") {
			t.Fatalf("got %v", err)
		}
	})
}
