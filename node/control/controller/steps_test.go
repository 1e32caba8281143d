package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// copyTime is how long a learner of a data shard needs in a slowCluster.
const copyTime = 20 * time.Minute

func fakeNode(n int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", n)) }

// slowCluster is a fakeCluster with three more nodes, in which replicas can move.
type slowCluster struct {
	*fakeLeader

	mu      sync.Mutex
	records map[shardmap.ShardID]shardmap.Record
	filled  map[uint64]time.Time // when each learner has its data
	sources []string             // the senders that were named for learners of data shards
	waiting int                  // calls that wait for a learner
	dead    shardmap.NodeID
	suspect []string
	// Each shard has the size shardBytes. The nodes in free have disks that are low below 100 bytes.
	shardBytes uint64
	free       map[shardmap.NodeID]uint64

	leaderless, diverged shardmap.ShardID

	silent  []uint64
	history func(shardmap.NodeID) (*peerv1.AwaitHistoryResponse, error) // complete if nil
}

func newSlowCluster(t *testing.T) *slowCluster {
	c := &slowCluster{
		fakeLeader: &fakeLeader{cluster: newFakeCluster(t)},
		records:    map[shardmap.ShardID]shardmap.Record{}, filled: map[uint64]time.Time{},
	}
	for n := 4; n <= 6; n++ {
		node := shardmap.Node{ID: fakeNode(n), Name: fmt.Sprint("n", n), Address: fmt.Sprintf("n%d.test:7401", n)}
		c.cluster.must(catalog.New(c.fakeLeader).Write(t.Context(), []registry.Entry{registry.NodeEntry(node)}))
	}
	for _, rec := range c.Map().Records() {
		c.records[rec.Shard] = rec
	}
	return c
}

// control runs a new controller until stop is called or the test ends.
func (c *slowCluster) control(t *testing.T) (_ *Controller, stop func()) {
	controller := c.cluster.newController(new(fakeLeader))
	controller.shards, controller.cluster = c, c
	controller.cfg.Settings = func() Settings { return Settings{RepairAfter: time.Minute} }
	ctx, cancel := context.WithCancel(t.Context())
	var runs sync.WaitGroup
	runs.Go(func() { controller.Run(ctx) })
	stop = func() { cancel(); runs.Wait() }
	t.Cleanup(stop)
	synctest.Wait()
	return controller, stop
}

func (c *slowCluster) ChangeMembers(ctx context.Context, known shardmap.Record, req *peerv1.ChangeMembersRequest) (shardmap.Record, *peerv1.ChangeMembersResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known.Shard == c.leaderless {
		c.mu.Unlock()
		<-ctx.Done()
		c.mu.Lock()
	}
	if left := time.Until(c.filled[max(req.GetPromote(), req.GetAfter())]); left > 0 {
		c.waiting++
		c.mu.Unlock()
		select {
		case <-time.After(left):
		case <-ctx.Done():
		}
		c.mu.Lock()
		c.waiting--
	}
	rec := c.records[known.Shard].Clone()
	switch {
	case ctx.Err() != nil:
		return known, nil, ctx.Err()
	case req.GetMemberEpoch() == 0:
		return rec, &peerv1.ChangeMembersResponse{Silent: c.silent}, nil
	case req.GetMemberEpoch() != rec.MemberEpoch:
		return known, nil, kverr.New(kverr.Conflict, "the epoch has changed")
	case len(c.sources) > 10:
		return known, nil, kverr.New(kverr.Invalid, "moves keep undoing each other")
	}
	if l := req.GetLearn(); l != nil {
		rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(l.GetId()), Node: shardmap.NodeID(l.GetNodeId()), Role: shardmap.Learner})
		if rec.Shard != shardmap.SystemShard {
			c.filled[l.GetId()], c.sources = time.Now().Add(copyTime), append(c.sources, req.GetSnapshotSource())
		}
	}
	for i, r := range rec.Replicas {
		if uint64(r.ID) == req.GetPromote() {
			rec.Replicas[i].Role = shardmap.Voter
		}
	}
	rec.Replicas = slices.DeleteFunc(rec.Replicas, func(r shardmap.Replica) bool { return uint64(r.ID) == req.GetRemove() })
	rec.MemberEpoch++
	c.records[rec.Shard] = rec
	return rec, nil, nil
}

func (c *slowCluster) Place(_ context.Context, _ shardmap.NodeID, _ shardmap.Record, wanted shardmap.ReplicaID) (shardmap.ReplicaID, error) {
	return wanted, nil
}

func (c *slowCluster) Suspects(shardmap.ShardID) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.suspect
}

func (c *slowCluster) Alive() []shardmap.NodeID { return nil }

func (c *slowCluster) Status(context.Context) *adminv1.ClusterStatusResponse {
	m, status := c.Map(), new(adminv1.ClusterStatusResponse)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range m.Nodes() {
		disk := &adminv1.DiskUsage{SpaceLevel: diskspace.OK.String()}
		if free, known := c.free[node.ID]; known {
			disk.FreeBytes, disk.LowBytes, disk.TotalBytes = &free, 100, 1000
		}
		status.Nodes = append(status.Nodes, &adminv1.NodeSummary{Node: wire.NodeToProto(node), Reachable: node.ID != c.dead, Phase: PhaseServing, Disk: disk})
	}
	for _, rec := range m.Records() {
		s := &adminv1.ShardSummary{Record: wire.RecordToProto(rec), Ready: rec.Shard != c.leaderless, LeaderNode: string(fakeNode(3))}
		for _, r := range rec.Replicas {
			if r.Node != c.dead {
				s.Replicas = append(s.Replicas, &adminv1.ReplicaStatus{
					Replica: uint64(r.ID), NodeId: string(r.Node), Diverged: rec.Shard == c.diverged, ArcEpoch: rec.ArcEpoch, DataBytes: new(c.shardBytes),
					CaughtUp: new(true),
				})
			}
		}
		status.Shards = append(status.Shards, s)
	}
	return status
}

func (c *slowCluster) kill(node int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dead = fakeNode(node)
}

// copies returns how many learners are being waited for, and the senders of all learners so far.
func (c *slowCluster) copies() (waiting int, sources []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting, slices.Clone(c.sources)
}

func (c *slowCluster) wantVoters(t *testing.T, shard shardmap.ShardID, nodes ...int) {
	t.Helper()
	rec, _ := c.Map().Shard(shard)
	if len(rec.Replicas) != len(nodes) || slices.ContainsFunc(nodes, func(n int) bool {
		r, found := rec.On(fakeNode(n))
		return !found || r.Role != shardmap.Voter
	}) {
		t.Errorf("shard %d has %v, want voters on the nodes %v", shard, rec.Replicas, nodes)
	}
}

// beginMove runs an operator's move until it waits for its learner.
func beginMove(ctx context.Context, c *Controller, shard shardmap.ShardID, from, to int) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, _, err := c.Move(ctx, shard, fakeNode(from), fakeNode(to))
		result <- err
	}()
	synctest.Wait()
	return result
}

func TestPM6_TheNextControllerFinishesALongMoveWithItsSource(t *testing.T) {
	for source, want := range map[int][]int{1: {2, 3, 4}, 2: {1, 3, 4}} {
		synctest.Test(t, func(t *testing.T) {
			cluster := newSlowCluster(t)
			first, stop := cluster.control(t)
			request, cancel := context.WithCancel(t.Context())
			moved := beginMove(request, first, leftShard, source, 4)
			stop()
			cancel()
			<-moved
			cluster.control(t)
			time.Sleep(copyTime + time.Minute)
			cluster.wantVoters(t, leftShard, want...)
			if _, sources := cluster.copies(); len(sources) != 1 {
				t.Errorf("the shard was copied %d times", len(sources))
			}
		})
	}
}

// Without a recorded move, only the previous controller knows which voter is to leave.
func TestPM6_TheNextControllerBrieflyKeepsASurplusVoterOfTheSystemShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		rec := cluster.records[shardmap.SystemShard].Clone()
		rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: 900, Node: fakeNode(4), Role: shardmap.Voter})
		rec.MemberEpoch++
		cluster.records[rec.Shard] = rec
		cluster.cluster.must(catalog.New(cluster.fakeLeader).WriteRecords(t.Context(), rec))

		cluster.control(t)
		time.Sleep(predecessorGrace / 2)
		cluster.wantVoters(t, rec.Shard, 1, 2, 3, 4)
		time.Sleep(2 * predecessorGrace)
		if rec, _ = cluster.Map().Shard(rec.Shard); len(rec.Replicas) != 3 {
			t.Errorf("after the grace period, the system shard has %v", rec.Replicas)
		}
	})
}

func TestPM6_ARepairTakesOverAMoveAndKeepsItsLearner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		moved := beginMove(t.Context(), c, leftShard, 1, 4)
		time.Sleep(copyTime / 2)
		cluster.kill(2)
		if err := <-moved; !errors.Is(err, kverr.Conflict) {
			t.Errorf("the move ended with %v", err)
		}
		time.Sleep(copyTime / 2)
		cluster.wantVoters(t, leftShard, 1, 3, 4)
	})
}

func TestAMoveCopiesAgainIfAReplicaIsFoundToDifferMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		moved := beginMove(t.Context(), c, leftShard, 1, 4)
		cluster.mu.Lock()
		cluster.suspect = []string{string(fakeNode(2))}
		cluster.mu.Unlock()
		if err := <-moved; err != nil {
			t.Fatal(err)
		}
		cluster.wantVoters(t, leftShard, 2, 3, 4)
		if _, sources := cluster.copies(); len(sources) != 2 || sources[1] != "" {
			t.Errorf("the senders were %q, want a second copy from the leader", sources)
		}
	})
}

func TestPM4_RepairsRunAtOnceFromDifferentSenders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		cluster.kill(1)
		time.Sleep(90 * time.Second)
		waiting, sources := cluster.copies()
		if slices.Sort(sources); waiting != 2 || !slices.Equal(sources, []string{string(fakeNode(2)), string(fakeNode(3))}) {
			t.Errorf("%d repairs run, with the senders %v", waiting, sources)
		}
		if plan, err := c.Plan(t.Context()); err != nil || len(plan.GetMoving()) != 2 || len(plan.GetNext()) != 0 || c.Stats().MovesDue != 2 {
			t.Errorf("the plan is %v (%v), and the metrics are %+v", plan, err, c.Stats())
		}
		time.Sleep(copyTime)
		if _, member := cluster.Map().Node(fakeNode(1)); member || c.Stats().MovesDue != 0 {
			t.Errorf("the dead node was not replaced and removed: %v", cluster.Map().Records())
		}
	})
}

func TestRepairsAvoidNodesThatWouldBecomeLowOnSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		cluster.shardBytes, cluster.free = 200, map[shardmap.NodeID]uint64{fakeNode(4): 250, fakeNode(5): 250, fakeNode(6): 600}
		cluster.control(t)
		cluster.kill(1)
		time.Sleep(90*time.Second + copyTime)
		cluster.wantVoters(t, 2, 2, 3, 6)
		cluster.wantVoters(t, 3, 2, 3, 6)
	})
}

func TestPM7_ALongMoveHoldsOnlyItsOwnShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		left, right := beginMove(t.Context(), c, leftShard, 1, 4), beginMove(t.Context(), c, rightShard, 2, 5)
		brief, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		if err := <-beginMove(brief, c, leftShard, 2, 5); !errors.Is(err, kverr.Conflict) {
			t.Errorf("a second move of the shard: %v", err)
		}
		if waiting, sources := cluster.copies(); waiting != 2 || len(sources) != 2 {
			t.Errorf("%d of %d moves run", waiting, len(sources))
		}
		if err := errors.Join(<-left, <-right); err != nil {
			t.Error(err)
		}
		cluster.wantVoters(t, leftShard, 2, 3, 4)
		cluster.wantVoters(t, rightShard, 1, 3, 5)
	})
}

func TestPM7_ThePlacementLockInterruptsMovesWhichThenResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		request, abandon := context.WithCancel(t.Context())
		abandoned := beginMove(request, c, rightShard, 2, 5)
		abandon() // the control loop continues this one
		<-abandoned
		moved := beginMove(t.Context(), c, leftShard, 1, 4)
		time.Sleep(30 * time.Second)
		if waiting, _ := cluster.copies(); waiting != 2 {
			t.Fatalf("%d moves run", waiting)
		}

		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.Remove(brief, fakeNode(4), false); !errors.Is(err, kverr.Conflict) {
			t.Errorf("removing the target of a move: %v", err)
		}
		if err := c.Remove(brief, fakeNode(6), false); err != nil {
			t.Errorf("removing an empty node: %v", err)
		}
		_, unlock, err := c.Lock(brief)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if waiting, _ := cluster.copies(); waiting != 0 {
			t.Errorf("%d moves run under the placement lock", waiting)
		}
		unlock()

		if err := <-moved; err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		cluster.wantVoters(t, leftShard, 2, 3, 4)
		cluster.wantVoters(t, rightShard, 1, 3, 5)
	})
}

func TestPM7_APlannedMoveEndsIfItFindsNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		cluster.kill(1)
		time.Sleep(90 * time.Second)
		cluster.mu.Lock()
		cluster.leaderless = leftShard
		cluster.mu.Unlock()
		if time.Sleep(3 * changeReview); c.locks.busy(leftShard) {
			t.Error("the move still holds the shard's lock")
		}
	})
}

// beginLongMerge runs a merge that must move two replicas, until it waits for the learner on node 2.
// Node 1 then has a replica of the left shard only.
func beginLongMerge(t *testing.T, c *Controller) <-chan error {
	if err := errors.Join(<-beginMove(t.Context(), c, rightShard, 1, 4), <-beginMove(t.Context(), c, rightShard, 2, 5)); err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	go func() {
		_, err := c.Merge(t.Context(), leftShard, rightShard, false)
		result <- err
	}()
	synctest.Wait()
	return result
}

func TestPM7_ARepairDoesNotWaitForAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		merged := beginLongMerge(t, c)
		cluster.kill(1)
		time.Sleep(2 * time.Minute)
		if rec, _ := cluster.Map().Shard(leftShard); len(rec.Replicas) != 4 {
			t.Fatalf("the repair has not begun: %v", rec.Replicas)
		}
		if err := <-merged; !errors.Is(err, kverr.Conflict) {
			t.Errorf("the merge ended with %v", err)
		}
	})
}

func TestAMergeStopsIfItsShardsDivergeDuringAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newSlowCluster(t)
		c, _ := cluster.control(t)
		merged := beginLongMerge(t, c)
		cluster.mu.Lock()
		cluster.diverged = leftShard
		cluster.mu.Unlock()
		if err := <-merged; !errors.Is(err, kverr.Conflict) {
			t.Errorf("the merge ended with %v", err)
		}
		cluster.wantVoters(t, rightShard, 2, 3, 5)
	})
}

// slowFreeze is a cluster whose nodes confirm a freeze only when they are told to.
type slowFreeze struct {
	Shards
	confirm chan struct{}
}

func (s slowFreeze) AwaitFrozen(ctx context.Context, node shardmap.NodeID, left, right shardmap.Record) error {
	<-s.confirm
	return s.Shards.AwaitFrozen(ctx, node, left, right)
}

func TestPM7_TheControlLoopDoesNotAbortARunningMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newFakeCluster(t)
		c, confirm := cluster.newController(new(fakeLeader)), make(chan struct{})
		c.shards = slowFreeze{c.shards, confirm}
		merged := make(chan error, 1)
		go func() {
			_, err := c.Merge(t.Context(), leftShard, 0, false)
			merged <- err
		}()
		synctest.Wait()
		runOnce(t, c)
		close(confirm)
		if err := <-merged; err != nil {
			t.Error(err)
		}
		cluster.wantSettled("after the merge", true)
	})
}

func (*slowCluster) Combine(_ context.Context, own *adminv1.ClusterStatusResponse) *adminv1.ClusterStatusResponse {
	return own
}
