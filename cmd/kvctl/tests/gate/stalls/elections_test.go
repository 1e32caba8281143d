package stalls

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

const onlyShard = shardmap.SystemShard + 1

func (c *cluster) term() (highest uint64) {
	for _, s := range c.Servers {
		g, _ := s.Node().Store().Group(onlyShard)
		highest = max(highest, g.Role().Raft().CurrentTerm())
	}
	return highest
}

// In half of the trials, one follower misses the last entry, and so times out first but cannot win.
func TestHN1_TheFirstRoundReplacesASilentLeader(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, rng := start(t, layout{nodes, nodes, 1}), rand.New(rand.NewPCG(*seed, 0))
				kv := c.open()
				for trial := range testtier.Pick(t, 8, 8, 100) {
					time.Sleep(time.Second + time.Duration(rng.Int64N(int64(bound))))
					c.victim = c.Leader(onlyShard)
					behind := c.peers()[rng.IntN(nodes-1)]
					if trial%2 == 1 {
						c.Network.Cut(c.victim.Index, behind)
					}
					c.must(put(t.Context(), c, kv, "before"))
					before, began, resume := c.term(), time.Now(), c.victim.Pause()
					c.must(put(t.Context(), c, kv, "after"))
					if took, terms := time.Since(began), c.term()-before; took > bound || terms != 1 {
						t.Errorf("trial %d took %v and %d terms", trial, took, terms)
					}
					resume()
					c.Network.Heal(c.victim.Index, behind)
				}
			})
		})
	}
}

func TestHN1_AShortPauseOrOneBrokenLinkCausesNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, layout{3, 3, 1})
		before := c.term()
		end := c.victim.Throttle(300*time.Millisecond, 1010*time.Millisecond)
		time.Sleep(10 * time.Second)
		end()
		c.Network.CutBoth(c.victim.Index, c.follower.Index)
		time.Sleep(3 * time.Second) // later, the controller moves the leadership
		if after := c.term(); after != before {
			t.Errorf("the term rose from %d to %d", before, after)
		}
	})
}

func TestHN1_ALeaderThatCannotReceiveDoesNotPostponeItsElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, layout{3, 3, 1})
		kv := c.open()
		c.must(put(t.Context(), c, kv, "before"))
		time.Sleep(time.Second)
		began := time.Now()
		c.cut(nil, c.peers())
		time.Sleep(300 * time.Millisecond)
		c.must(put(t.Context(), c, kv, "after"))
		if took := time.Since(began); took > bound {
			t.Errorf("the shard was unavailable for %v", took)
		}
	})
}
