package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

// For ten seconds, the names of two nodes lead elsewhere. Afterwards those two must form a quorum, and
// serve a client that has lived through that time.
func TestP11_ANameThatLedToTheWrongNodeIsDialedAgain(t *testing.T) {
	for _, reached := range []string{"each other", "a node of no cluster", "a node of another cluster"} {
		t.Run(reached, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
				a, b := c.Servers[0], c.Servers[1]
				wrong := map[*nodetest.Server]*nodetest.Server{a: b, b: a}
				if reached != "each other" {
					stranger := startStranger(t, c, reached == "a node of another cluster")
					wrong[a], wrong[b] = stranger, stranger
				}
				kv, err := client.Open(t.Context(), a.Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
				if err != nil {
					t.Fatal(err)
				}
				defer kv.Close()
				write := func(ctx context.Context) (err error) {
					for i := 0; i < 20 && err == nil; i++ {
						_, err = kv.Put(ctx, fmt.Sprint("key", i), nil)
					}
					return err
				}
				if err := write(t.Context()); err != nil {
					t.Fatal(err)
				}

				for s, other := range wrong {
					c.Network.Redirect(s.Address(), other.Address())
				}
				nodetest.Restart(t, a)
				nodetest.Restart(t, b)
				outdated, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_ = write(outdated) // it may fail, and makes the client dial
				<-outdated.Done()
				for s := range wrong {
					c.Network.Redirect(s.Address(), s.Address())
				}

				if err := c.Servers[2].Stop(); err != nil {
					t.Fatal(err)
				}
				if err := write(t.Context()); err != nil {
					t.Errorf("two of three nodes are running, and their names are right: %v", err)
				}
			})
		})
	}
}

// startStranger starts a node that does not join the cluster, and may form one of its own.
func startStranger(t *testing.T, c *nodetest.Cluster, formed bool) *nodetest.Server {
	s := c.Add()
	for i := range s.Index { // so that gossip does not introduce it
		c.Network.CutBoth(i, s.Index)
		defer c.Network.HealBoth(i, s.Index)
	}
	err := s.Start()
	if err == nil && formed {
		conn := c.Conn(s.Index)
		_, err = adminv1.NewAdminClient(conn).Init(t.Context(), &adminv1.InitRequest{Shards: 1, ReplicationFactor: 1})
		err = errors.Join(err, conn.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestAClusterFormsAfterANameLedToTheWrongNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger()})
		name := c.Servers[1].Address()
		c.Network.Redirect(name, c.Servers[2].Address())
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second) // for gossip
		if _, err := c.Init(t.Context(), 0); err == nil {
			t.Fatal("the cluster formed without reaching one of its nodes")
		}
		c.Network.Redirect(name, name)
		time.Sleep(time.Second) // as before an operator's retry
		if _, err := c.Init(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	})
}
