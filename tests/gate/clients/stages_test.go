package clients

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// stall is how long the faults of these tests last, which is too short for an election.
const stall = 300 * time.Millisecond

// stagedCluster has one data shard, a log of slow requests, and a network that can be slowed down.
type stagedCluster struct {
	*nodetest.Cluster
	t      *testing.T
	user   *leaseUser
	leader *nodetest.Server
	delay  atomic.Int64 // of each message between nodes
	others sync.WaitGroup
}

func newStagedCluster(t *testing.T, nodes, entriesInFlight int) *stagedCluster {
	c := &stagedCluster{t: t}
	c.Cluster = nodetest.Start(t, nodetest.Options{
		Logger: nodetest.Logger(), Nodes: nodes, Shards: 1,
		Configure: func(_ int, cfg *config.Config) {
			cfg.SlowRequestThreshold, cfg.EntriesInFlight = 100*time.Millisecond, entriesInFlight
		},
		Intercept: func(int) transport.Intercept { return c.intercept },
	})
	c.user = newLeaseUser(t, c.Cluster)
	c.user.write("k", "v")
	time.Sleep(time.Second) // the followers learn that it is committed
	for range nodes {       // connects to the followers
		if _, err := c.user.Get(t.Context(), "k", client.FromFollower()); err != nil {
			t.Fatal(err)
		}
	}
	c.leader = c.Cluster.Leader(2)
	return c
}

func (c *stagedCluster) intercept(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
	if delay := time.Duration(c.delay.Load()); delay > 0 {
		time.AfterFunc(delay, func() { send(m) })
		return
	}
	send(m)
}

func (c *stagedCluster) hangLeaderLog() { c.leader.HangLog() }

func (c *stagedCluster) hangApply() { c.leader.HangApply() }

func (c *stagedCluster) slowNetwork() { c.delay.Store(int64(stall / 2)) }

func (c *stagedCluster) hangFollowerLogs() {
	for _, s := range c.Servers {
		if s != c.leader {
			s.HangLog()
		}
	}
}

// behind returns a fault in which another write is stuck already.
func behind(fault func(*stagedCluster)) func(*stagedCluster) {
	return func(c *stagedCluster) {
		fault(c)
		c.others.Go(func() { c.user.write("ahead", "v") })
		synctest.Wait()
	}
}

// silentHolder has a client hold a lease on the key and ignore its revocation.
func silentHolder(c *stagedCluster) {
	holder := newLeaseHolder(c.t, c.Cluster)
	holder.hold("a/1", "")
	holder.mute.Store(true)
	holder.deaf.Store(true)
}

func (c *stagedCluster) heal() {
	c.delay.Store(0)
	for _, s := range c.Servers {
		s.Unhang()
	}
}

// logged returns the slowest request for a key, as a node other than the leader reports it.
func (c *stagedCluster) logged(key string) (slowest *adminv1.SlowRequest) {
	c.t.Helper()
	report, err := c.Cluster.Client(c.t, (c.leader.Index+1)%len(c.Servers)).SlowRequests(c.t.Context(), &adminv1.SlowRequestsRequest{})
	if err != nil || len(report.GetMissing()) > 0 {
		c.t.Fatalf("%v, %v", report, err)
	}
	for _, r := range report.GetRequests() {
		if string(r.GetKey()) == key && r.GetTiming().GetTotalUs() > slowest.GetTiming().GetTotalUs() {
			slowest = r
		}
	}
	return slowest
}

// mainStage names the stage that has at least nine tenths of the time, if any.
func mainStage(s client.Stages) string {
	i := slices.IndexFunc([]time.Duration{s.Queue, s.Lease, s.Sync, s.Quorum, s.Apply}, func(d time.Duration) bool {
		return d > 0 && d >= s.Total()*9/10
	})
	return []string{"none", "queue", "lease", "sync", "quorum", "apply"}[i+1]
}

func stagesOf(t *kvv1.Timing) client.Stages {
	us := func(n uint64) time.Duration { return time.Duration(n) * time.Microsecond }
	return client.Stages{Queue: us(t.GetQueueUs()), Lease: us(t.GetLeaseUs()), Sync: us(t.GetSyncUs()), Quorum: us(t.GetQuorumUs()), Apply: us(t.GetApplyUs())}
}

// Each cause of delay shows under its own stage, to the caller and in the log, both when the request
// outlasts the fault and when it times out.
func TestDelaysShowUnderTheirStage(t *testing.T) {
	const key = "a/1"
	for _, tc := range []struct {
		name            string
		nodes, inFlight int
		fault           func(*stagedCluster)
		read            client.ReadOption // nil for a write
		stage           string
	}{
		{"the leader's disk", 3, 1, (*stagedCluster).hangLeaderLog, nil, "sync"},
		{"the only disk", 1, 1, (*stagedCluster).hangLeaderLog, nil, "sync"},
		{"the followers' disks", 3, 1, (*stagedCluster).hangFollowerLogs, nil, "quorum"},
		{"the network", 3, 1, (*stagedCluster).slowNetwork, nil, "quorum"},
		{"the apply loop", 3, 1, (*stagedCluster).hangApply, nil, "apply"},
		{"an apply loop that is busy with another entry", 3, 2, behind((*stagedCluster).hangApply), nil, "apply"},
		{"a backlog", 3, 1, behind((*stagedCluster).hangLeaderLog), nil, "queue"},
		{"a silent lease holder", 3, 1, silentHolder, nil, "lease"},
		{"the network for a read", 3, 1, (*stagedCluster).slowNetwork, client.Linearizable(), "quorum"},
		{"the network for a follower's read", 3, 1, (*stagedCluster).slowNetwork, client.FromFollower(), "quorum"},
		{"the apply loop for a read", 3, 1, behind((*stagedCluster).hangApply), client.Linearizable(), "apply"},
	} {
		for outcome, timeout := range map[string]time.Duration{"succeeds": 10 * time.Second, "times out": stall - 20*time.Millisecond} {
			t.Run(tc.name+"/"+outcome, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newStagedCluster(t, tc.nodes, tc.inFlight)
					if tc.read != nil {
						c.user.write(key, "v")
						time.Sleep(time.Second) // until the followers have applied it, or their read would wait for that too
					}
					tc.fault(c)
					c.others.Go(func() {
						time.Sleep(stall)
						c.heal()
					})
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					var e client.Explanation
					var err error
					if tc.read != nil {
						_, err = c.user.Get(ctx, key, tc.read, client.Explain(&e))
					} else {
						_, err = c.user.Put(ctx, key, []byte("v"), client.Explain(&e))
					}
					c.others.Wait()

					if failed := timeout < stall; (err != nil) != failed || e.Stages == nil {
						t.Fatalf("%+v, %v", e, err)
					}
					if mainStage(*e.Stages) != tc.stage || e.Stages.Total() < stall*2/3 || e.Stages.Total() > e.RoundTrip {
						t.Errorf("the caller sees %+v in a round trip of %v, want nearly all under %s", *e.Stages, e.RoundTrip, tc.stage)
					}
					r := c.logged(key)
					if stagesOf(r.GetTiming()) != *e.Stages || (r.GetError() != "") != (err != nil) ||
						r.GetShard() != 2 || e.Shard != 2 || r.GetNodeId() != e.Node || r.GetNodeName() != e.NodeName {
						t.Errorf("the log has %v, but the caller saw %+v and %+v", r, e, *e.Stages)
					}
				})
			})
		}
	}
}

// A blocked write leaves its batch. The time for which it waits beside the entry of the others is
// lease time too, and they are not charged with it.
func TestOnlyTheBlockedWriteOfABatchShowsLeaseTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStagedCluster(t, 3, 1)
		silentHolder(c)
		c.hangLeaderLog()
		time.AfterFunc(stall, c.heal)
		if _, err := c.user.PutMany(t.Context(), []client.KV{{Key: "a/1"}, {Key: "a/beside"}}); err != nil {
			t.Fatal(err)
		}
		for key, stage := range map[string]string{"a/1": "lease", "a/beside": "sync"} {
			if r := c.logged(key); mainStage(stagesOf(r.GetTiming())) != stage || r.GetOperations() != 1 {
				t.Errorf("%s: %v, want one operation with its time under %s", key, r, stage)
			}
		}
	})
}
