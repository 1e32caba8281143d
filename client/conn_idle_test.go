package client

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/leasing"
)

const untilIdle = idleConnTimeout + idleCheckEvery + time.Second

// connectAll connects to every node, as a client does that has used all shards.
func connectAll(t *testing.T, c *Client) {
	for _, n := range *c.topology.all.Load() {
		if _, err := n.awaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Wait()
}

func (n *fakeNode) streams() int {
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.sessions)
}

func (w *world) lead(n *fakeNode) {
	w.nodes[0].push(&kvv1.ServerFrame{Leaders: []*kvv1.LeaderHint{{Shard: 2, Term: 1, NodeId: string(n.id)}}})
	synctest.Wait()
}

func TestCN2_AnIdleClientKeepsOneConnection(t *testing.T) {
	for _, nodes := range []int{3, 12} {
		bubble(t, func(t *testing.T) {
			w := newWorld(t, nodes)
			c := w.open("n1:7400", WithBlock())
			connectAll(t, c)
			time.Sleep(3 * untilIdle)
			if s := c.Stats(); s.Connections != 1 || s.Connects != uint64(nodes) {
				t.Fatalf("%d nodes: %d connections after %d connects", nodes, s.Connections, s.Connects)
			}
			for range nodes - 1 {
				for _, n := range w.nodes {
					if n.streams() > 0 {
						n.down()
						break
					}
				}
				if time.Sleep(untilIdle); c.Stats().Connections != 1 {
					t.Fatalf("%d nodes: %d connections after the connected node has failed", nodes, c.Stats().Connections)
				}
			}
		})
	}
}

func TestCN1_BusyConnectionsStayOpen(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := withSharedWatches(t, 6, 1)
		c := m.w.open("n1:7400", WithBlock())
		connectAll(t, c)
		watch := watchAll(c, Prefix(""))
		synctest.Wait()

		slow, leased := m.w.nodes[3], m.w.nodes[4]
		slow.script(silent)
		m.w.nodes[0].push(&kvv1.ServerFrame{Leaders: []*kvv1.LeaderHint{{Shard: 2, Term: 99, NodeId: string(slow.id)}}})
		synctest.Wait()
		result := make(chan error, 1)
		go func() {
			_, err := c.Put(within(t, time.Hour), "k", nil, WithoutRequestID())
			result <- err
		}()
		holder := c.topology.nodes[leased.id]
		holder.mu.Lock()
		holder.held = leasing.NewHeld(0)
		holder.held.Granted(&kvv1.Answer{LeaseShard: 2, LeaseId: 1}, 0)
		holder.mu.Unlock()

		time.Sleep(2 * untilIdle)
		if s := c.Stats(); s.Connections != 3 || s.Connects != 6 || slow.streams() != 1 || leased.streams() != 1 {
			t.Errorf("a watch, a call and a lease have kept %d connections, after %d connects", s.Connections, s.Connects)
		}
		slow.push(&kvv1.ServerFrame{Answers: []*kvv1.Answer{success(slow.operations()[0])}})
		if err := <-result; err != nil {
			t.Error(err)
		}
		watch.stop()
		if time.Sleep(untilIdle); c.Stats().Connections != 1 || leased.streams() != 1 {
			t.Errorf("%d connections are left after the watch and the call", c.Stats().Connections)
		}
	})
}

// A write without an id cannot be repeated, so it would be in doubt if it were sent on a closing stream.
func TestCN1_AWriteMayArriveAtAnyStepOfClosing(t *testing.T) {
	for step := range 3 {
		t.Run(fmt.Sprint("step ", step), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, 2)
				c := w.open("n1:7400", WithBlock())
				connectAll(t, c)
				leader := w.nodes[1]
				w.lead(leader)
				release := make(chan struct{})
				for _, n := range w.nodes {
					n.script(func(_ *fakeSession, op *kvv1.Operation) *kvv1.Answer { <-release; return success(op) })
				}
				n := c.topology.nodes[leader.id]
				if !n.checkIdle(c.now() + idleConnTimeout) {
					t.Fatal("the connection is not idle")
				}
				if step > 0 {
					n.closeUnneeded()
				}
				if step > 1 {
					synctest.Wait()
				}
				go func() {
					synctest.Wait()
					n.closeUnneeded()
					synctest.Wait()
					close(release)
				}()
				_, err := c.Put(t.Context(), "k", nil, WithoutRequestID())
				if sent := len(w.nodes[0].operations()) + len(leader.operations()); err != nil || sent != 1 {
					t.Errorf("the write was sent %d times: %v", sent, err)
				}
				<-release
			})
		})
	}
}
