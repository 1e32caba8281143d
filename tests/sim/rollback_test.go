package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// A rollback may lose acknowledged writes, so these scenarios cannot use the history checkers. They
// check what still holds: once all nodes can reach each other, no two replicas that run differ.
func TestDiskRollbacks(t *testing.T) {
	var refused, diverged, compared int
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		r := newRollback(t, seed)
		r.run()
		pairs, quarantined := r.check()
		refused, diverged, compared = refused+min(r.refused, 1), diverged+min(quarantined, 1), compared+pairs
	})
	summarize(t, "%d rollbacks: the stale node was refused in %d, replicas were quarantined in %d, %d pairs of replicas were equal", runs, refused, diverged, compared)
	if runs >= 25 && min(refused, diverged, compared) == 0 {
		t.Error("the scenarios no longer exercise every guard")
	}
}

// rollback is one scenario. The victim acknowledges writes together with the intact nodes while the
// lagging ones are down. It then forgets them, and forms a majority with the lagging nodes.
type rollback struct {
	t       *testing.T
	rng     *rand.Rand
	cluster *nodetest.Cluster

	victim, clone   *nodetest.Server
	intact, lagging []*nodetest.Server
	common          map[shardmap.ShardID]uint64 // the index up to which all nodes have the same log
	refused         int
}

func newRollback(t *testing.T, seed uint64) *rollback {
	r := &rollback{t: t, rng: rand.New(rand.NewPCG(seed, 0))}
	nodes, storage := []int{3, 3, 3, 5}[r.rng.IntN(4)], storagePlan{TinyLogs: r.rng.IntN(2) == 0}
	r.cluster = nodetest.Start(t, nodetest.Options{
		Seed: seed, Nodes: nodes, ReplicationFactor: nodes, Tune: func(_ int, o *raftstore.Options) { storage.tune(o) },
	})
	var shuffled []*nodetest.Server
	for _, i := range r.rng.Perm(nodes) {
		shuffled = append(shuffled, r.cluster.Servers[i])
	}
	r.victim, r.intact, r.lagging = shuffled[0], shuffled[1:1+nodes/2], shuffled[1+nodes/2:]
	return r
}

func (r *rollback) run() {
	r.write(r.victim)
	image := r.victim.Image()
	if r.rng.IntN(4) == 0 { // the lagging nodes will know that the image is old
		r.stop(r.victim)
		r.start(r.victim)
		r.write(r.victim)
	}
	r.common = make(map[shardmap.ShardID]uint64)
	for _, g := range r.lagging[0].Node().Store().Groups() {
		r.common[g.Shard()] = g.Status().Applied
	}
	r.stop(r.lagging...)
	r.writeAcrossElections(r.intact[0])
	r.stop(r.victim)
	partitioned := r.rng.IntN(2) == 0
	if !partitioned {
		r.stop(r.intact...)
	}
	if r.rng.IntN(4) == 0 { // the image is started on another machine
		r.victim = r.cluster.Add()
	}
	r.victim.SetImage(image)
	r.victim.Configure(func(c *config.Config) { c.AllowStaleData = r.rng.IntN(2) == 0 })
	r.betweenSides(r.cluster.Network.CutBoth)
	r.start(r.victim)
	r.start(r.lagging...)
	r.writeAcrossElections(r.lagging[0])
	r.betweenSides(r.cluster.Network.HealBoth)
	if !partitioned {
		r.start(r.intact...)
	}
	time.Sleep(20 * time.Second) // connections come up, and leaders are elected
}

func (r *rollback) betweenSides(change func(a, b int)) {
	for _, a := range r.intact {
		change(a.Index, r.victim.Index)
		for _, b := range r.lagging {
			change(a.Index, b.Index)
		}
	}
}

// writeAcrossElections varies the terms that one side reaches, so that either side may be ahead.
func (r *rollback) writeAcrossElections(through *nodetest.Server) {
	for r.write(through); r.rng.IntN(3) == 0; r.write(through) {
		r.stop(through)
		r.start(through)
	}
}

// write puts a few or many keys. It gives up if there is no quorum.
func (r *rollback) write(through *nodetest.Server) {
	conn := r.cluster.Conn(through.Index)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(r.t.Context(), 12*time.Second)
	defer cancel()
	for range []int{2, 10, 200}[r.rng.IntN(3)] {
		put := &kvv1.PutRequest{Key: fmt.Appendf(nil, "k%d", r.rng.IntN(500)), Value: fmt.Appendf(nil, "%064x", r.rng.Uint64())}
		for ctx.Err() == nil {
			if _, err := kvv1.NewKVClient(conn).Put(ctx, put); err == nil {
				break
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
	time.Sleep(between(r.rng, 0, time.Second))
}

func (r *rollback) start(servers ...*nodetest.Server) {
	for _, s := range servers {
		r.exited(s, s.Start())
	}
}

func (r *rollback) stop(servers ...*nodetest.Server) {
	for _, s := range servers {
		if r.rng.IntN(2) == 0 {
			s.Crash(0, nil)
		} else {
			r.exited(s, s.Stop())
		}
	}
}

// exited accepts one error only: that the victim or its clone is refused.
func (r *rollback) exited(s *nodetest.Server, err error) {
	switch {
	case (s == r.victim || s == r.clone) && (errors.Is(err, generation.ErrStale) || errors.Is(err, membership.ErrDuplicate)):
		r.refused++
	case err != nil:
		r.t.Fatalf("%s: %v", s.Name, err)
	}
}

// check compares all replicas that run. They must be at the same index with the same data. Only a
// replica without a leader may lag, and only if it has applied nothing since the sides parted.
// A clone and its original may both exit and leave a shard without quorum, which is then not compared.
func (r *rollback) check() (pairs, diverged int) {
	running := make(map[shardmap.ShardID][]*group.Group)
	led := make(map[shardmap.ShardID]bool)
	for _, s := range r.cluster.Servers {
		if !s.Up() {
			continue
		}
		select {
		case <-s.Done():
			r.exited(s, s.Stop())
			continue
		default:
			r.exited(s, s.Fatal())
		}
		diverged += len(s.Node().Store().Quarantined())
		for _, g := range s.Node().Store().Groups() {
			running[g.Shard()] = append(running[g.Shard()], g)
			led[g.Shard()] = led[g.Shard()] || g.Status().Ready
		}
	}
	for shard, groups := range running {
		if r.clone != nil && !led[shard] {
			continue
		}
		groups = slices.DeleteFunc(groups, func(g *group.Group) bool { return !led[shard] && g.Status().Applied <= r.common[shard] })
		if len(groups) == 0 {
			continue
		}
		firstIndex, firstHash, firstErr := groups[0].Applied().Hash()
		for _, g := range groups[1:] {
			index, hash, err := g.Applied().Hash()
			if err = errors.Join(err, firstErr); err != nil || index != firstIndex || hash != firstHash {
				r.t.Errorf("shard %d (led: %t): replica %d has %x at index %d, replica %d has %x at %d (%v)",
					shard, led[shard], groups[0].Replica(), firstHash, firstIndex, g.Replica(), hash, index, err)
			}
			pairs++
		}
	}
	return pairs, diverged
}
