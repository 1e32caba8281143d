package diskhealth

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// testNode has one replica, which leads. Its peers answer as their names say (see shardOf).
type testNode struct {
	*Detector
	replica *Replica
	died    chan struct{}

	mu            sync.Mutex
	logHangsSince time.Time
	events        []string
}

func (*testNode) SetDiskDelay(time.Duration) {}
func (*testNode) Links() []transport.Link    { return nil }

func (*testNode) AskDiskDelay(node shardmap.NodeID, timeout time.Duration, done func(time.Duration, error)) {
	answerByName(node, timeout, done)
}

func (n *testNode) logSyncs() (oldestPending, last time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.logHangsSince.IsZero() {
		return 0, 0
	}
	return time.Since(n.logHangsSince), 0
}

func (n *testNode) hangLog(since time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.logHangsSince = since
}

func startNode(voters string) *testNode {
	n, start := &testNode{died: make(chan struct{})}, time.Now()
	note := func(event string) {
		n.events = append(n.events, fmt.Sprint(event, " at ", time.Since(start).Round(time.Second)))
	}
	n.Detector = New(Env{
		Self: "m0", StallTimeout: 2 * time.Second, ExitTimeout: 15 * time.Second,
		LogEvents: new(dbevents.Counter), StateEvents: new(dbevents.Counter),
		Network: n, Logger: slog.New(slog.DiscardHandler), LogSyncs: n.logSyncs,
		StateNearStall: func() bool { return false },
		Replicas:       func() []*Replica { return []*Replica{n.replica} },
		Fatal: func(error) {
			note("exits")
			close(n.died)
		},
	})
	record, _ := shardOf(voters)
	n.replica = n.NewReplica(ReplicaEnv{
		Shard:    2,
		Progress: func() Progress { return Progress{Record: record, Ready: true} },
		StepDown: func(transfer bool) bool {
			note(map[bool]string{true: "transfers", false: "steps down"}[transfer])
			return transfer
		},
		SetSendMode: func(mode transport.SendMode) {
			if mode == transport.SendAll {
				note("resumes")
			}
		},
	})
	n.Start(n.died)
	return n
}

func TestD1_WhatANodeDoesAboutEachStall(t *testing.T) {
	logHangs := func(n *testNode) { n.hangLog(time.Now()) }
	for _, test := range []struct {
		name, voters string
		fault        func(*testNode)
		want         string
	}{
		{"healthy", "mww", func(*testNode) {}, ""},
		{"log", "mww", logHangs, "transfers at 2s, exits at 15s"},
		{"apply", "mww", func(n *testNode) { n.replica.BeginStep() }, "steps down at 2s, exits at 15s"},
		{"only voter", "m", logHangs, ""},
		{"shared stall", "mws", logHangs, ""},
		{"peers without reports", "muu", logHangs, "transfers at 2s"},
		{"short stall", "mww", func(n *testNode) {
			logHangs(n)
			time.Sleep(5 * time.Second)
			n.hangLog(time.Time{})
		}, "transfers at 2s, resumes at 6s"},
		{"stop during a shared stall", "mss", func(n *testNode) {
			logHangs(n)
			time.Sleep(20 * time.Second)
			n.Leave()
		}, "exits at 35s"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startNode(test.voters)
				test.fault(n)
				time.Sleep(time.Minute)
				n.Close()
				if got := strings.Join(n.events, ", "); got != test.want {
					t.Errorf("got %q, want %q", got, test.want)
				}
			})
		})
	}
}
