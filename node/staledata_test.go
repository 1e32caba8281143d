package node_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/nodetest"
)

func startNodes(t *testing.T, servers ...*nodetest.Server) {
	t.Helper()
	for _, s := range servers {
		if err := s.Start(); err != nil {
			t.Fatal(err)
		}
	}
}

func stopNodes(t *testing.T, servers ...*nodetest.Server) {
	t.Helper()
	for _, s := range servers {
		if err := s.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// wantStale starts a node, which must exit because its data is stale and must not start again.
func wantStale(t *testing.T, s *nodetest.Server) {
	t.Helper()
	err := s.Start()
	if err == nil {
		time.Sleep(generation.Interval / 2) // it must not take until the periodic exchange
		err = s.Stop()
	}
	if !errors.Is(err, generation.ErrStale) {
		t.Fatalf("%s exited with %v, want a stale data directory", s.Name, err)
	}
	if err := s.Start(); !errors.Is(err, generation.ErrStale) {
		t.Fatalf("the next start of %s: %v", s.Name, err)
	}
}

// Only n1 and n3 have the write. If n3 forgot it and elected n2, it would be lost.
func TestL8_ARolledBackNodeDoesNotVote(t *testing.T) {
	for name, afterImage := range map[string]func(*testing.T, *nodetest.Server){
		"restarted after the image": func(t *testing.T, s *nodetest.Server) { restart(t, s); time.Sleep(2 * time.Second) },
		"running since the image":   func(*testing.T, *nodetest.Server) { time.Sleep(2*generation.Interval + time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1})
				n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
				dial(t, c, 0).put("k", "old")
				image := n3.Image()
				afterImage(t, n3)
				n2.Crash(0, nil)
				dial(t, c, 0).put("k", "new")
				stopNodes(t, n1, n3)
				n3.SetImage(image)
				startNodes(t, n2)
				wantStale(t, n3)
				startNodes(t, n1)
				dial(t, c, 1).wantValue("k", "new")
			})
		})
	}
}

// The image is too recent for generations, but the leader remembers what was acknowledged.
func TestL8_ALeaderNoticesLostWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1})
		leader := leaderOf(c, 2)
		follower := c.Servers[(leader.Index+1)%3]
		image := follower.Image()
		dial(t, c, leader.Index).put("k", "v")
		time.Sleep(time.Second)
		follower.Crash(0, nil)
		follower.SetImage(image)
		wantStale(t, follower)
	})
}

func TestL8_ACopiedDataDirectoryIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1})
		dial(t, c, 0).put("k", "v")
		synctest.Wait() // the shard map is stored
		original, clone := c.Servers[2], c.Add()
		clone.SetImage(original.Image())
		if err := clone.Start(); !errors.Is(err, membership.ErrDuplicate) {
			t.Fatalf("the copy of a running node: %v", err)
		}

		time.Sleep(3 * generation.Interval)
		stopNodes(t, original)
		wantStale(t, clone) // it cannot take the original's place during a restart either
		startNodes(t, original)
		awaitServed(t, c)

		stopNodes(t, original) // moving a node to another machine still works
		clone.SetImage(original.Image())
		startNodes(t, clone)
		time.Sleep(3 * generation.Interval)
		dial(t, c, clone.Index).wantValue("k", "v")
		wantStale(t, original)
	})
}
