package verify

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// readers is a cluster of 48 shards with one range each. A node hashes one range per minute.
type readers struct {
	nodes int

	mu      sync.Mutex
	freeAt  map[string]time.Time
	longest time.Duration // that a range has taken, including its wait
}

func (c *readers) Shards(context.Context) (shards []Shard, _ error) {
	for i := range 48 {
		s := Shard{ID: uint64(i), Leader: "any", From: uint32(i), To: uint32(i + 1)}
		for r := range 3 {
			s.Replicas = append(s.Replicas, Replica{ID: uint64(r), NodeID: fmt.Sprint((i + r) % c.nodes)})
		}
		shards = append(shards, s)
	}
	return shards, nil
}

func (*readers) NewID() [16]byte                                         { return [16]byte{} }
func (*readers) Propose(context.Context, uint64, string, [16]byte) error { return nil }

func (c *readers) Watch(ctx context.Context, s Shard, _ uint32, r Replica, _ [16]byte) (Watch, error) {
	return hashFunc(func() (Taken, error) {
		c.mu.Lock()
		takes := max(time.Until(c.freeAt[r.NodeID]), 0) + time.Minute
		c.freeAt[r.NodeID], c.longest = time.Now().Add(takes), max(c.longest, takes)
		c.mu.Unlock()
		return Taken{Next: s.To, End: s.To}, clock.Sleep(ctx, takes)
	}), nil
}

type hashFunc func() (Taken, error)

func (hashFunc) Taken() error             { return nil }
func (f hashFunc) Hashed() (Taken, error) { return f() }

func TestAllNodesVerifyAtOnceWithShortQueues(t *testing.T) {
	for nodes, limit := range map[int]time.Duration{3: 48 * time.Minute, 12: 19 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c, began := &readers{nodes: nodes, freeAt: map[string]time.Time{}}, time.Now()
			report, err := RunWhileAdvancing(t.Context(), c, 90*time.Second, func(Result) {})
			if err != nil || !report.Complete {
				t.Fatalf("%d nodes did not compare all shards: %v", nodes, err)
			}
			if took := time.Since(began); took > limit || c.longest > RangesPerNode*time.Minute {
				t.Errorf("%d nodes took %s, and %s for one range", nodes, took, c.longest)
			}
		})
	}
}
