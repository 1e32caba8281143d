package repair

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/nodetest"
)

// Only n1 and n3 have the write. If n3 forgot it and elected n2, it would be lost.
func TestL8_ARolledBackNodeDoesNotVote(t *testing.T) {
	for name, afterImage := range map[string]func(*testing.T, *nodetest.Server){
		"restarted after the image": func(t *testing.T, s *nodetest.Server) { nodetest.Restart(t, s); time.Sleep(2 * time.Second) },
		"running since the image":   func(*testing.T, *nodetest.Server) { time.Sleep(2*generation.Interval + time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
				n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
				c.Client(t, 0).MustPut("k", "old")
				image := n3.Image()
				afterImage(t, n3)
				n2.Crash(0, nil)
				c.Client(t, 0).MustPut("k", "new")
				nodetest.StopNodes(t, n1, n3)
				n3.SetImage(image)
				nodetest.StartNodes(t, n2)
				nodetest.WantStale(t, n3)
				nodetest.StartNodes(t, n1)
				c.Client(t, 1).WantValue("k", "new")
			})
		})
	}
}

// The image is too recent for generations, but the leader remembers what was acknowledged.
func TestL8_ALeaderNoticesLostWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		leader := c.Leader(2)
		follower := c.Servers[(leader.Index+1)%3]
		image := follower.Image()
		c.Client(t, leader.Index).MustPut("k", "v")
		time.Sleep(time.Second)
		follower.Crash(0, nil)
		follower.SetImage(image)
		nodetest.WantStale(t, follower)
	})
}

func TestL8_ACopiedDataDirectoryIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		c.Client(t, 0).MustPut("k", "v")
		synctest.Wait() // the shard map is stored
		original, clone := c.Servers[2], c.Add()
		clone.SetImage(original.Image())
		if err := clone.Start(); !errors.Is(err, membership.ErrDuplicate) {
			t.Fatalf("the copy of a running node: %v", err)
		}

		time.Sleep(3 * generation.Interval)
		nodetest.StopNodes(t, original)
		nodetest.WantStale(t, clone) // it cannot take the original's place during a restart either
		nodetest.StartNodes(t, original)
		c.AwaitServed(t)

		nodetest.StopNodes(t, original) // moving a node to another machine still works
		clone.SetImage(original.Image())
		nodetest.StartNodes(t, clone)
		time.Sleep(3 * generation.Interval)
		c.Client(t, clone.Index).WantValue("k", "v")
		nodetest.WantStale(t, original)
	})
}
