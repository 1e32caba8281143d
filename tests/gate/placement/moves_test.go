package placement

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Replicas move from node to node while clients write. Nothing acknowledged is lost, the
// map follows, and nothing is left behind.
func TestReplicasMoveUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: 3})
		endWrites := c.WriteMeanwhile(t)
		for i := range 16 {
			shard := shardmap.ShardID(1 + i%4) // the system shard's too
			with, without := c.Holders(shard)
			from, to := with[i%len(with)], without[i%len(without)]
			resp, err := c.Move(t, shard, from, to)
			if err != nil || resp.GetLeft() != "" {
				t.Fatalf("move %d of shard %d from %s to %s: %v, left: %s", i, shard, from.Name, to.Name, err, resp.GetLeft())
			}
			if now, _ := c.Holders(shard); len(now) != 3 {
				t.Fatalf("shard %d is on %d nodes", shard, len(now))
			}
		}
		written := endWrites()
		for _, s := range c.Servers { // what each has now is what it starts with
			s.Crash(50, nodetest.Rand(uint64(s.Index)))
		}
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		c.AwaitServed(t)
		client := c.Client(t, 4)
		for w, n := range written {
			for k := range n {
				client.WantValue(fmt.Sprintf("w%d/%d", w, k), "v")
			}
		}
		for _, rec := range client.Status().GetShards() {
			if n := len(rec.GetRecord().GetReplicas()); n != 3 {
				t.Errorf("the map has %d replicas of shard %d", n, rec.GetRecord().GetShard())
			}
		}
	})
}

// Moving the system shard off its leader starts another controller while the shard still has a
// surplus voter. That controller must not remove a different voter than the one that is moving.
func TestANewControllerLetsItsPredecessorFinishAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: 1})
		for range 5 {
			c.AwaitServed(t)
			with, without := c.Holders(shardmap.SystemShard)
			from, to := c.Leader(shardmap.SystemShard), without[0]
			// The planner removes the voter on the fullest node, so let that be another one.
			c.PlaceOn(t, 2, append(slices.DeleteFunc(slices.Clone(with), func(s *nodetest.Server) bool { return s == from }), without[1])...)
			moved, conn := make(chan error, 1), c.Conn(from.Index)
			go func() {
				defer conn.Close()
				_, err := adminv1.NewAdminClient(conn).MoveReplica(t.Context(), &adminv1.MoveReplicaRequest{
					Shard: uint64(shardmap.SystemShard), FromNode: string(from.Node().Self().ID), ToNode: string(to.Node().Self().ID),
				})
				moved <- wire.ErrorFromStatus(err, wire.MaybeSent)
			}()
			nodetest.Await(t, "a new leader", func() bool {
				leader := c.Leader(shardmap.SystemShard)
				return leader != nil && leader != from
			})
			c.JoinNode(t, to) // a new map wakes the new controller before the last step
			err := <-moved
			if errors.Is(err, kverr.NotLeader) { // only the new leader can update the map
				_, err = c.Move(t, shardmap.SystemShard, from, to)
			}
			if err != nil {
				t.Fatalf("move from %s to %s: %v", from.Name, to.Name, err)
			}
			now, _ := c.Holders(shardmap.SystemShard)
			if len(now) != len(with) || slices.Contains(now, from) || !slices.Contains(now, to) {
				t.Fatalf("the system shard did not move from %s to %s", from.Name, to.Name)
			}
		}
	})
}

// Also that of the system shard away from who writes the events.
func TestEachMoveIsOneEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		var want, got []string
		for _, shard := range []shardmap.ShardID{2, shardmap.SystemShard} {
			_, without := c.Holders(shard)
			from, to := c.Leader(shard), without[0]
			for range 2 {
				if _, err := c.Move(t, shard, from, to); err != nil {
					t.Fatal(err)
				}
			}
			want = append(want, fmt.Sprintln("moved", shard, from.Name, to.Name))
		}
		resp, err := nodetest.AskController(t, c, func(ctx context.Context, a adminv1.AdminClient) (*adminv1.EventsResponse, error) {
			return a.Events(ctx, &adminv1.EventsRequest{})
		})
		for _, e := range resp.GetEvents() {
			if e.GetToName() != "" { // a successor may tell that it took the last step
				got = append(got, fmt.Sprintln(e.GetKind(), e.GetShard(), e.GetNodeName(), e.GetToName()))
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q, want %q: %v", got, want, err)
		}
	})
}

// A node that is gone loses its replica to another, and deletes what it has of the shard when it
// comes back.
func TestAReplicaLeavesADeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		client := c.Client(t, 0)
		for k := range 50 {
			client.MustPut(fmt.Sprint("k", k), "v")
		}
		with, without := c.Holders(2)
		dead := with[0]
		if dead == c.Leader(shardmap.SystemShard) || dead.Index == 0 {
			dead = with[1]
		}
		if dead == c.Leader(shardmap.SystemShard) || dead.Index == 0 {
			dead = with[2]
		}
		dead.Crash(100, nodetest.Rand(1))
		resp, err := c.Move(t, 2, dead, without[0])
		if err != nil || resp.GetLeft() == "" {
			t.Fatalf("%v, left: %q", err, resp.GetLeft())
		}
		if err := dead.Start(); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			if _, left := dead.Node().Store().Group(2); !left {
				break
			}
			if time.Now().After(end) {
				t.Fatal("the replica is still there")
			}
		}
		c.AwaitServed(t)
		if resp, err = c.Move(t, 2, dead, without[0]); err != nil || resp.GetLeft() != "" {
			t.Fatalf("repeated: %v, left: %q", err, resp.GetLeft())
		}
		for k := range 50 {
			client.WantValue(fmt.Sprint("k", k), "v")
		}
	})
}

// A replica that answers leaves when the new one votes. A silent one leaves before: of four voters
// all three that answer would be needed.
func TestOnlyASilentReplicaLeavesFirst(t *testing.T) {
	for silent, want := range map[bool][]string{false: {"learn", "vote", "leave"}, true: {"learn", "leave", "vote"}} {
		t.Run(fmt.Sprint("silent ", silent), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log nodetest.LogBuffer
				c := nodetest.Start(t, nodetest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Nodes: 4, Shards: 1,
					Configure: func(_ int, c *config.Config) { c.Balance = false }})
				with, without := c.Holders(2)
				from := with[slices.IndexFunc(with, func(s *nodetest.Server) bool {
					return s != c.Leader(2) && s != c.Leader(shardmap.SystemShard)
				})]
				if silent {
					from.Crash(100, nodetest.Rand(1))
					time.Sleep(10 * time.Second)
				}
				if _, err := c.Move(t, 2, from, without[0]); err != nil {
					t.Fatal(err)
				}
				var steps []string
				for field := range strings.FieldsSeq(log.String()) {
					if step, ok := strings.CutPrefix(field, "step="); ok {
						steps = append(steps, step)
					}
				}
				if !slices.Equal(steps, want) {
					t.Errorf("the steps were %v, not %v", steps, want)
				}
			})
		})
	}
}

// A node that holds nothing can be removed, and does not come back; one that holds replicas
// cannot.
func TestANodeIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log nodetest.LogBuffer
		c := nodetest.Start(t, nodetest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Nodes: 4, Shards: 1})
		with, _ := c.Holders(2)
		if err := c.RemoveNode(t, with[0]); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("one that holds replicas: %v", err)
		}
		var idle *nodetest.Server
		for _, s := range c.Servers {
			if len(s.Node().Store().Groups()) == 0 {
				idle = s
			}
		}
		if idle == nil {
			t.Fatal("every node holds something")
		}
		id := idle.Node().Self().ID
		if err := c.RemoveNode(t, idle); err != nil {
			t.Fatal(err)
		}
		conn := c.Conn(idle.Index)
		nodetest.Await(t, "the node says that it was removed", func() bool {
			status, err := adminv1.NewAdminClient(conn).NodeStatus(t.Context(), &adminv1.NodeStatusRequest{})
			return err == nil && status.GetPhase() == "removed" && strings.Contains(log.String(), "was removed from the cluster")
		})
		_ = conn.Close()
		idle.Crash(100, nodetest.Rand(1))
		if err := idle.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // it tries to register again
		for _, s := range c.Servers {
			if _, there := s.Node().Map().Node(id); there && s != idle {
				t.Errorf("%s has it in its map", s.Name)
			}
		}
		if err := c.RemoveNode(t, idle); err != nil { // whose first answer may have been lost
			t.Errorf("removed twice: %v", err)
		}
	})
}

func TestMovesThatMakeNoSense(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: 1})
		with, without := c.Holders(2)
		for name, m := range map[string]struct {
			shard    shardmap.ShardID
			from, to *nodetest.Server
		}{
			"no such shard":          {9, with[0], without[0]},
			"to where it is":         {2, with[0], with[0]},
			"from where there isn't": {2, without[0], without[1]},
		} {
			if _, err := c.Move(t, m.shard, m.from, m.to); kverr.KindOf(err) != kverr.Invalid {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// tryMove asks once for a move, for so long.
func tryMove(t *testing.T, c *nodetest.Cluster, from, to *nodetest.Server, limit time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	_, err := adminv1.NewAdminClient(conn).MoveReplica(ctx, &adminv1.MoveReplicaRequest{
		Shard: 2, FromNode: string(from.Node().Self().ID), ToNode: string(to.Node().Self().ID),
	})
	return wire.ErrorFromStatus(err, wire.MaybeSent)
}

// A move never makes fewer copies: a node that has one is no place for another.
func TestAReplicaDoesNotMoveToWhereOneIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 1})
		with, _ := c.Holders(2)
		_, err := c.Move(t, 2, with[0], with[1])
		if now, _ := c.Holders(2); len(now) != 3 || kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("%d copies are left, and the move says: %v", len(now), err)
		}
	})
}

// Of five replicas two may be lost at once, and both are replaced.
func TestTwoLostReplicasAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1, ReplicationFactor: 5})
		with, without := c.Holders(2)
		var dead []*nodetest.Server
		for _, s := range with {
			if s != c.Leader(shardmap.SystemShard) && len(dead) < 2 {
				dead = append(dead, s)
			}
		}
		for _, s := range dead {
			s.Crash(100, nodetest.Rand(1))
		}
		time.Sleep(10 * time.Second) // until others lead what they led
		for i, s := range dead {
			if _, err := c.Move(t, 2, s, without[i]); err != nil {
				t.Error(err)
			}
		}
	})
}

// A move is given up before its target has the data. The target is a member by then, so its
// node cannot be removed from the cluster, and a move away from it leaves nothing of it.
func TestAMoveThatIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 7, Shards: 1})
		with, without := c.Holders(2)
		slices.SortFunc(without, func(a, b *nodetest.Server) int {
			return len(a.Node().Store().Groups()) - len(b.Node().Store().Groups())
		})
		target := without[0] // has nothing else
		// The controller can create the target's replica, but the shard's leader cannot fill it.
		controller := c.Leader(shardmap.SystemShard)
		leader := with[slices.IndexFunc(with, func(s *nodetest.Server) bool { return s != controller })]
		c.LeadBy(t, 2, leader)
		c.Network.CutBoth(leader.Index, target.Index)
		if err := tryMove(t, c, with[0], target, time.Second); err == nil {
			t.Fatal("the move ended although its target has no data")
		}
		members := func() []shardmap.Replica {
			g, _ := c.Leader(2).Node().Store().Group(2)
			return g.Record().Replicas
		}
		onTarget := func(r shardmap.Replica) bool { return r.Node == target.Node().Self().ID }
		learns := func(r shardmap.Replica) bool { return onTarget(r) && r.Role == shardmap.Learner }
		if now := members(); !slices.ContainsFunc(now, learns) {
			t.Fatalf("the target is not a learner: %v", now)
		}
		if err := c.RemoveNode(t, target); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("a member's node is removed: %v", err)
		}
		if _, err := c.Move(t, 2, target, without[1]); err != nil {
			t.Error(err)
		}
		now := members()
		if slices.ContainsFunc(now, onTarget) || len(now) != 3 {
			t.Errorf("members are left of the move that was given up: %v", now)
		}
		if _, left := target.Node().Store().Group(2); left {
			t.Error("its target still has a replica")
		}
	})
}

// A replica that was made for a move, and that the shard never named, goes when the shard's members
// have changed since: no step can name it any more.
func TestABlankReplicaThatNobodyWantsGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Configure: func(_ int, c *config.Config) { c.Balance = false }})
		with, without := c.Holders(2)
		stray, to := without[0], without[1]
		rec, _ := with[0].Node().Map().Shard(2)
		if err := stray.Node().Store().CreateBlank(t.Context(), rec, 999_999); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if _, here := stray.Node().Store().Group(2); !here {
			t.Fatal("it went while a step could name it")
		}
		if _, err := c.Move(t, 2, with[1], to); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if _, here := stray.Node().Store().Group(2); here {
			t.Error("it stays")
		}
	})
}

// A node may retire a blank replica of an earlier member epoch at any time, so no move may adopt it.
func TestTheCleanupOfAMoveThatWasGivenUpSparesTheNextLearner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Configure: func(_ int, c *config.Config) { c.Balance = false }})
		_, without := c.Holders(2)
		target := without[0].Node()
		rec, _ := target.Map().Shard(2)
		place := func(wanted shardmap.ReplicaID) shardmap.ReplicaID {
			t.Helper()
			placed, err := target.Parts().Replicas.Place(t.Context(), rec, wanted)
			if err != nil {
				t.Fatal(err)
			}
			return placed
		}
		place(999_998)
		rec.MemberEpoch++
		learner := place(999_999)
		place(0) // the cleanup
		if g, here := target.Store().Group(2); !here || g.Replica() != learner {
			t.Errorf("replica %d was retired, although a move is about to add it", learner)
		}
	})
}

// Where the members never change it goes too, and not while a step could name it.
func TestABlankReplicaThatIsNeverNamedGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4})
		with, without := c.Holders(2)
		rec, _ := with[0].Node().Map().Shard(2)
		if err := without[0].Node().Store().CreateBlank(t.Context(), rec, 999_999); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "it goes", func() bool { _, here := without[0].Node().Store().Group(2); return !here })
		g, _ := c.Leader(2).Node().Store().Group(2)
		if now := g.Record(); now.MemberEpoch == rec.MemberEpoch || !slices.Equal(now.Replicas, rec.Replicas) {
			t.Errorf("the shard was %+v, and is %+v", rec, now)
		}
	})
}

// No leader contacts the blank replica of an abandoned move, but its shard has not lost the quorum.
func TestP11_ANodeWithAnAbandonedBlankReplicaForwardsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		with, without := c.Holders(2)
		rec, _ := with[0].Node().Map().Shard(2)
		if _, err := without[0].Node().Parts().Replicas.Place(t.Context(), rec, 999_999); err != nil {
			t.Fatal(err)
		}
		conn := c.Conn(without[0].Index)
		defer conn.Close()
		if _, err := kvv1.NewKVClient(conn).Put(t.Context(), &kvv1.PutRequest{Key: []byte("key")}); err != nil {
			t.Error(err)
		}
	})
}
