package nodetest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// Await waits in virtual time.
func Await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for range 3000 {
		if ok() {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatalf("%s: not within a minute", what)
}

// AwaitServed waits until every key can be served.
func (c *Cluster) AwaitServed(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := c.AwaitLeaders(ctx); err != nil {
		t.Fatal(err)
	}
}

// AwaitReplicas waits until each shard has exactly so many voters, all on running nodes, and these
// nodes store nothing else.
func (c *Cluster) AwaitReplicas(t *testing.T, factor int) {
	t.Helper()
	problem := func() error {
		var m *shardmap.Map
		stored := 0
		for _, s := range c.Servers {
			if !s.Up() {
				continue
			}
			m = s.Node().Map()
			for _, g := range s.Node().Store().Groups() {
				rec, _ := m.Shard(g.Shard())
				if stored++; len(rec.Replicas) != factor || !slices.Contains(rec.Replicas, shardmap.Replica{ID: g.Replica(), Node: s.Node().Self().ID, Role: shardmap.Voter}) {
					return fmt.Errorf("%s runs replica %d of shard %d, and its map has %v", s.Name, g.Replica(), g.Shard(), rec.Replicas)
				}
			}
			if q := s.Node().Store().Quarantined(); len(q) > 0 {
				return fmt.Errorf("%s still stores %v", s.Name, q)
			}
		}
		if stored != factor*len(m.Records()) {
			return fmt.Errorf("%d replicas run of %v", stored, m.Records())
		}
		return nil
	}
	for end := time.Now().Add(3 * time.Minute); problem() != nil; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal(problem())
		}
	}
}

// FollowsAll reports whether every replica of a node serves or follows a leader.
func (c *Cluster) FollowsAll(t *testing.T, index int) bool {
	t.Helper()
	groups := c.Servers[index].Node().Store().Groups()
	for _, g := range groups {
		if st := g.Status(); st.Leader == "" || st.State == "leader" && !st.Ready {
			return false
		}
	}
	return len(groups) > 0
}
