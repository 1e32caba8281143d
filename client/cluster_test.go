package client

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// bothWorlds is the network of two clusters; the second one's addresses go first, as
// those do that changed hands.
func bothWorlds(a, b *world) Option {
	return WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if slices.ContainsFunc(b.nodes, func(n *fakeNode) bool { return n.addr == address }) {
			return b.dial(ctx, address)
		}
		return a.dial(ctx, address)
	})
}

func (w *world) writes() (n int) {
	for _, node := range w.nodes {
		n += len(node.operations())
	}
	return n
}

// later makes a dialer that is slow for some addresses.
func later(dial Option, by time.Duration, slow ...string) Option {
	var c config
	dial(&c)
	return WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if slices.Contains(slow, address) {
			select {
			case <-time.After(by):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		return c.dialer(ctx, address)
	})
}

// Endpoints of two clusters are refused, whichever answers first.
func TestEndpointsOfTwoClusters(t *testing.T) {
	for _, slow := range []string{"", "n1:7400", "b1:7400"} {
		for seed := range 4 {
			t.Run(fmt.Sprint(slow, seed), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					a, b := newWorld(t, 2), newCluster(t, "other", "b1:7400", "b2:7400")
					seeded := WithRand(strings.NewReader(strings.Repeat(string(rune('a'+seed)), 32)))
					c := a.open("n1:7400,b1:7400", later(bothWorlds(a, b), endpointTimeout/2, slow), seeded)
					for range 3 {
						began := time.Now()
						_, err := c.Put(within(t, 5*time.Second), "a", nil)
						checkError(t, err, ErrWrongCluster, false)
						for _, part := range []string{"n1:7400 to cluster test", "b1:7400 to cluster other"} {
							if !strings.Contains(err.Error(), part) {
								t.Errorf("%v does not say %q", err, part)
							}
						}
						if time.Since(began) > 2*time.Second {
							t.Errorf("it took %v", time.Since(began))
						}
					}
					for _, err := range c.Scan(within(t, 5*time.Second), All()) {
						checkError(t, err, ErrWrongCluster, false)
					}
					if a.writes()+b.writes() != 0 {
						t.Errorf("%d operations were sent to one, %d to the other", a.writes(), b.writes())
					}
					_, err := a.tryOpen(within(t, 5*time.Second), "n1:7400,b1:7400", bothWorlds(a, b), WithBlock())
					checkError(t, err, ErrWrongCluster, false)
				})
			})
		}
	}
}

// A node of another cluster has moved in where a dead one was. The cluster that lists
// all endpoints is meant, whichever answers first.
func TestEndpointChangedHands(t *testing.T) {
	for _, slow := range []string{"", "n1:7400", "n2:7400", "n3:7400"} {
		for seed := range 4 {
			t.Run(fmt.Sprint(slow, seed), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					a := newWorld(t, 3)
					a.nodes[2].down()
					b := newCluster(t, "other", "n3:7400")
					seeded := WithRand(strings.NewReader(strings.Repeat(string(rune('a'+seed)), 32)))
					c := a.open("n3:7400,n1:7400,n2:7400", later(bothWorlds(a, b), endpointTimeout/2, slow), seeded)
					for range 20 {
						if _, err := c.Put(within(t, 5*time.Second), "a", nil); err != nil {
							t.Fatal(err)
						}
					}
					if b.writes() != 0 || a.writes() < 20 {
						t.Errorf("%d operations were sent to one, %d to the other", a.writes(), b.writes())
					}
				})
			})
		}
	}
}

// Endpoints that the map lists are not asked: a healthy cluster costs no round trip.
func TestListedEndpointsAreNotAsked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 3)
		c := w.open("n1:7400,n2:7400,n3:7400")
		if _, err := c.Put(t.Context(), "a", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if n := c.Stats().Connects; n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

// Names that the map does not have are asked once, and become the nodes' connections.
func TestEndpointsUnderOtherNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 3)
		names := map[string]string{"a.example:7400": "n1:7400", "b.example:7400": "n2:7400", "c.example:7400": "n3:7400"}
		var dialled atomic.Int64
		c := w.open("a.example:7400,b.example:7400,c.example:7400", WithBlock(), WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			dialled.Add(1)
			if own, ok := names[address]; ok {
				address = own
			}
			return w.dial(ctx, address)
		}))
		synctest.Wait() // Until an endpoint has answered, nobody knows which node it is.
		for range 20 {
			for _, from := range []PlaceOption{FromFollower(), Nearest()} {
				if _, err := c.Get(t.Context(), "a", from); err != nil {
					t.Fatal(err)
				}
			}
		}
		if dialled.Load() != 3 || c.Stats().Connections != 3 {
			t.Errorf("%d dials, %d connections", dialled.Load(), c.Stats().Connections)
		}
	})
}

// An endpoint that does not answer proves nothing. When it does, and is of another
// cluster, the client stops.
func TestEndpointAnswersLate(t *testing.T) {
	for _, down := range []string{"refused", "silent"} {
		t.Run(down, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				a, b := newWorld(t, 2), newCluster(t, "other", "b1:7400")
				if down == "refused" {
					b.nodes[0].down()
				} else {
					b.nodes[0].freeze()
				}
				c := a.open("n1:7400,b1:7400", bothWorlds(a, b))
				began := time.Now()
				if _, err := c.Put(t.Context(), "a", nil); err != nil || time.Since(began) > connectTimeout+100*time.Millisecond {
					t.Fatal(err, time.Since(began))
				}
				a.nodes[0].script(silent)
				a.nodes[1].script(silent)
				doubtful := make(chan error, 1)
				go func() {
					_, err := c.Put(t.Context(), "a", nil)
					doubtful <- err
				}()
				time.Sleep(time.Second)
				if down == "refused" {
					b.nodes[0].up()
				} else {
					b.nodes[0].thaw()
				}
				checkError(t, <-doubtful, ErrWrongCluster, true)
				_, err := c.Get(t.Context(), "a")
				checkError(t, err, ErrWrongCluster, false)
				if b.writes() != 0 {
					t.Error("the other cluster was written to")
				}
			})
		})
	}
}

// Somebody who names the cluster is not troubled by endpoints of another.
func TestNamedClusterAmongEndpointsOfTwo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, b := newWorld(t, 2), newCluster(t, "other", "b1:7400")
		for range 8 {
			c := a.open("b1:7400,n1:7400", bothWorlds(a, b), WithClusterID("test"))
			if _, err := c.Put(t.Context(), "a", nil); err != nil {
				t.Fatal(err)
			}
		}
		if b.writes() != 0 {
			t.Error("the other cluster was written to")
		}
	})
}

// The cluster is kept for life: an address that changes hands later is only refused.
func TestAddressChangesHandsUnderAClient(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, b := newWorld(t, 2), newCluster(t, "other", "elsewhere:1")
		c := a.open("n1:7400", bothWorlds(a, b))
		if _, err := c.Put(t.Context(), "a", nil); err != nil {
			t.Fatal(err)
		}
		for _, n := range []*fakeNode{a.nodes[0], b.nodes[0]} {
			n.down()
		}
		a.nodes[0].move("nowhere:1")
		b.nodes[0].move("n1:7400")
		b.nodes[0].up()
		for range 20 {
			if _, err := c.Put(t.Context(), "a", nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if b.writes() != 0 {
			t.Error("the other cluster was written to")
		}
	})
}
