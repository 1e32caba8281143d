package electiontimer

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// startPair starts a group of two voters whose timers are all one second.
func startPair(t *testing.T) (leader *raft.Raft, network *raft.InmemTransport) {
	_, a := raft.NewInmemTransport("a")
	_, b := raft.NewInmemTransport("b")
	a.Connect("b", b) // in one direction, so that only a can win
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}
	start := func(transport raft.Transport) *raft.Raft {
		config, logs := raft.DefaultConfig(), raft.NewInmemStore()
		config.LocalID, config.LogOutput = raft.ServerID(transport.LocalAddr()), io.Discard
		config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = time.Second, time.Second, time.Second
		r, err := raft.NewRaft(config, new(raft.MockFSM), logs, logs, raft.NewInmemSnapshotStore(), transport)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Shutdown().Error() })
		return r
	}
	start(b)
	leader = start(a)
	if err := leader.BootstrapCluster(members).Error(); err != nil {
		t.Fatal(err)
	}
	<-leader.LeaderCh()
	return leader, a
}

// Apply writes a private field of hashicorp/raft. This test fails if the field changes, or if a
// leader no longer reads its lease from there at every check.
func TestARunningLeaderObeysItsNewLease(t *testing.T) {
	const short, long = 200 * time.Millisecond, 10 * time.Second
	for name, timers := range map[string]Timers{
		"shorter":                   {Heartbeat: short, Election: short, Lease: short},
		"longer":                    {Heartbeat: long, Election: long, Lease: long},
		"longer than the heartbeat": {Heartbeat: short, Election: long, Lease: long},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader, network := startPair(t)
				if err := errors.Join(leader.Barrier(0).Error(), timers.Apply(leader)); err != nil {
					t.Fatal(err)
				}
				if got := leader.ReloadableConfig(); got.HeartbeatTimeout != timers.Heartbeat || got.ElectionTimeout != timers.Election {
					t.Errorf("Raft has %+v", got)
				}
				time.Sleep(2 * time.Second) // the timers that were running expire
				network.DisconnectAll()
				disconnected := time.Now()
				<-leader.LeaderCh()
				if led := time.Since(disconnected); led < timers.Lease/2 || led > 2*timers.Lease {
					t.Errorf("the leader stepped down after %v; want about %v", led, timers.Lease)
				}
			})
		})
	}
}
