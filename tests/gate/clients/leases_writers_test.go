package clients

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/shardmap"
)

// undelayed is the most virtual time that a write may take if it waits for no lease.
const undelayed = 20 * time.Millisecond

func TestCL4_ASilentHolderDelaysOnlyItsOwnKeysOnce(t *testing.T) {
	for name, mute := range map[string]bool{"silent": true, "sends but does not receive": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
				silent, sound, writer := newLeaseHolder(t, c), newLeaseHolder(t, c), newLeaseUser(t, c)
				writer.write("other", "v")
				silent.hold("a/1", "")
				silent.hold("a/2", "")
				sound.hold("a/sound", "")
				silent.mute.Store(mute)
				silent.deaf.Store(true)

				var blocked sync.WaitGroup
				began := time.Now()
				blocked.Go(func() {
					_, err := writer.PutMany(t.Context(), []client.KV{{Key: "a/1", Value: []byte("v")}, {Key: "a/beside", Value: []byte("v")}})
					if took := time.Since(began); err != nil || took < time.Second || took > 1500*time.Millisecond || silent.hits("a/1") {
						t.Errorf("the write of a held key took %v, or hits go on: %v", took, err)
					}
				})
				time.Sleep(undelayed)
				writer.read("a/beside", "v")
				writer.read("a/1", "")
				unaffected := func(keys ...string) {
					for _, key := range keys {
						if took := writer.write(key, "v"); took > undelayed {
							t.Errorf("the write of %s took %v", key, took)
						}
					}
				}
				unaffected("a/sound", "a/unread", "other")
				blocked.Wait()
				unaffected("a/1", "a/2")

				silent.mute.Store(false)
				silent.deaf.Store(false)
				nodetest.Await(t, "the holder is told why it gets no lease", func() bool { return silent.read("a/1", "v").Lease == client.LeaseSlowHolder })
				silent.hold("a/1", "v")
			})
		})
	}
}

func TestCL6_AfterACrashOnlyLeasedPrefixesWait(t *testing.T) {
	// failover returns how long writes take outside and under the prefix after the leader has crashed.
	failover := func(leases bool) (outside, under time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
			holder, writer := newLeaseHolder(t, c), newLeaseUser(t, c)
			c.LeadBy(t, 2, c.Servers[0]) // its peers notice at once that its process has ended
			time.Sleep(3 * time.Second)
			if writer.write("a/k", "old"); leases {
				holder.hold("a/k", "old")
			}
			c.Servers[0].Crash(0, nil)
			var writes sync.WaitGroup
			writes.Go(func() { outside = writer.write("other", "v") })
			under = writer.write("a/k", "new")
			holder.read("a/k", "new")
			writes.Wait()
			holder.hold("a/k", "new")
		})
		return outside, under
	}
	usual, _ := failover(false)
	outside, under := failover(true)
	const jitter = 300 * time.Millisecond // of elections and of the client's retries
	if outside > usual+jitter || under < lease.Hold || under > usual+lease.Hold+jitter {
		t.Errorf("a failover takes %v without leases; with them, %v outside the prefix and %v under it", usual, outside, under)
	}
}

func TestCL6_PlannedLeaderChangesCostNoGracePeriod(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *nodetest.Cluster, *nodetest.Server){
		"transfer": func(t *testing.T, c *nodetest.Cluster, leader *nodetest.Server) {
			c.LeadBy(t, 2, c.Servers[(leader.Index+1)%len(c.Servers)])
		},
		"graceful stop": func(t *testing.T, _ *nodetest.Cluster, leader *nodetest.Server) { nodetest.StopNodes(t, leader) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
				holder, writer := newLeaseHolder(t, c), newLeaseUser(t, c)
				writer.write("a/k", "old")
				holder.hold("a/k", "old")
				began := time.Now()
				change(t, c, c.Leader(2))
				if writer.write("a/k", "new"); time.Since(began) > lease.Hold/2 {
					t.Errorf("the change and a write took %v", time.Since(began))
				}
				holder.hold("a/k", "new")
			})
		})
	}
}

func TestCL8_LeasesFollowSplitsAndMerges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		holder, writer, value := newLeaseHolder(t, c), newLeaseUser(t, c), ""
		keys := []string{leasedKeyIn(false), leasedKeyIn(true)}
		for _, step := range []string{"split", "merge"} {
			silent := newLeaseHolder(t, c)
			for _, key := range keys {
				holder.hold(key, value)
				silent.hold(key, value)
			}
			silent.deaf.Store(true)
			var err error
			if step == "split" {
				_, err = c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
			} else {
				_, err = c.Merge(t, &adminv1.MergeShardRequest{Shard: 2})
			}
			if err != nil {
				t.Fatalf("%s: %v", step, err)
			}
			value = step
			for _, key := range []string{keys[1], keys[0]} { // the key that has changed its shard comes first
				if writer.write(key, value); silent.hits(key) {
					t.Errorf("after the %s, %s is written and still served under its old lease", step, key)
				}
				holder.hold(key, value)
			}
		}
	})
}

func TestCL6_LeasesEndBeforeALostShardServesAgain(t *testing.T) {
	for name, repair := range map[string]func(*testing.T, *nodetest.Cluster){
		"recover": func(t *testing.T, c *nodetest.Cluster) {
			for _, s := range c.Servers[1:] {
				g, _ := s.Node().Store().Group(2)
				s.Node().Store().Quarantine(g, errors.New("damaged by the test"))
			}
			nodetest.Await(t, "the shard is recovered", func() bool {
				controller := c.Leader(shardmap.SystemShard)
				found, err := c.RecoverShard(t, controller, 2, 0)
				if err == nil {
					_, err = c.RecoverShard(t, controller, 2, found.GetBest())
				}
				return err == nil
			})
		},
		"recreate": func(t *testing.T, c *nodetest.Cluster) {
			c.LoseReplicas(2)
			c.MustRecreate(t, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
				holder, writer := newLeaseHolder(t, c), newLeaseUser(t, c)
				holder.hold("a/k", "")
				repair(t, c)
				writer.write("a/k", "new")
				holder.hold("a/k", "new")
			})
		})
	}
}
