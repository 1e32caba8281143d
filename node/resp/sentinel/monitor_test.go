package sentinel

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/racebubble"
	"github.com/ringfort/ringfort/node/resp/topology"
	"github.com/ringfort/ringfort/shardmap"
)

// idOf returns the ID of a node that is named by a letter.
func idOf(name string) shardmap.NodeID { return shardmap.NodeID(strings.Repeat(name, 32)) }

// monitorOfB returns the monitor of the second of the nodes a to d.
func monitorOfB(t *testing.T, draining, cordoned string, current func() *topology.Topology) *Monitor {
	spec := shardmap.MapSpec{ClusterID: string(idOf("1")), Epoch: 1, ReplicationFactor: 3}
	for name := range strings.SplitSeq("abcd", "") {
		spec.Nodes = append(spec.Nodes, shardmap.Node{
			ID: idOf(name), Name: name, Address: name + ":1",
			Draining: strings.Contains(draining, name), CordonedUntil: uint64(strings.Count(cordoned, name)),
		})
	}
	shards, err := shardmap.NewMap(spec)
	if err != nil {
		t.Fatal(err)
	}
	return New(Options{
		Self: idOf("b"), Map: func() *shardmap.Map { return shards },
		Topology: func(context.Context) *topology.Topology { return current() },
	})
}

func reaching(nodes string, leaderless int) *topology.Topology {
	t := &topology.Topology{Reached: len(nodes), Leaderless: leaderless}
	for name := range strings.SplitSeq(nodes, "") {
		t.PlainPorts = append(t.PlainPorts, topology.PlainPort{ID: idOf(name), Address: name})
	}
	return t
}

func TestTheChoiceOfTheMaster(t *testing.T) {
	for _, c := range []struct {
		name, reached, draining, cordoned, want string
		leaderless                              int
	}{
		{name: "healthy", reached: "abcd", want: "b"},
		{name: "drained", reached: "abcd", draining: "b", want: "c"},
		{name: "unfit successors", reached: "abd", draining: "d", cordoned: "b", want: "a"},
		{name: "no better node", reached: "abc", draining: "ab", cordoned: "c", want: "b"},
		{name: "not ready", reached: "acd"},
		{name: "cut off", reached: "bc", leaderless: shardmap.Slots},
		{name: "dead nodes without replicas", reached: "bc", want: "b"},
		{name: "shards without a quorum", reached: "abc", leaderless: shardmap.Slots - 1, want: "b"},
	} {
		m := monitorOfB(t, c.draining, c.cordoned, func() *topology.Topology { return reaching(c.reached, c.leaderless) })
		got := ""
		if master := m.check(t.Context()).Master; master != nil {
			got = master.Address
		}
		if got != c.want {
			t.Errorf("%s: the master is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestOnlyALastingPartitionDisconnectsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var current atomic.Pointer[topology.Topology]
		var disconnections atomic.Int32
		healthy, alone := reaching("abcd", 0), reaching("b", shardmap.Slots)
		m := monitorOfB(t, "", "", current.Load)
		go m.Run(t.Context(), func() { disconnections.Add(1) })
		for i, step := range []struct {
			topology       *topology.Topology
			checks         time.Duration
			named          bool
			disconnections int32
		}{
			{alone, 100, false, 0}, // no client has asked yet
			{healthy, 1, true, 0},
			{alone, downAfter - 1, true, 0},
			{healthy, 1, true, 0},
			{alone, downAfter - 1, true, 0},
			{alone, 1, false, 1},
			{alone, downAfter, false, 2},
			{healthy, 1, true, 2},
		} {
			current.Store(step.topology)
			time.Sleep(step.checks * checkInterval)
			synctest.Wait()
			if named := m.Advise(t.Context()).Master != nil; named != step.named || disconnections.Load() != step.disconnections {
				t.Fatalf("step %d: a master is named: %t; %d disconnections", i, named, disconnections.Load())
			}
		}
	})
}
