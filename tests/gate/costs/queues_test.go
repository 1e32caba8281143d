package costs

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// drainOutbox is the consumer of docs/develop/outbox.md, with a receiver that never fails.
func drainOutbox(ctx context.Context, c *client.Client, prefix string, opts ...client.ScanOption) (sent int, err error) {
	for entry, err := range c.Scan(ctx, client.Prefix(prefix), opts...) {
		if err != nil {
			return sent, err
		}
		sent++
		_, err = c.Delete(ctx, entry.Key, client.IfVersion(entry.Version))
		if err != nil && !errors.Is(err, client.ErrConditionFailed) {
			return sent, err
		}
	}
	return sent, nil
}

const (
	passPause       = 250 * time.Millisecond
	messagesPerPass = 10
)

// produce places orders at a steady rate. Their IDs are random, or ascending if there is a tag.
func (c *cluster) produce(tag string, orders int) {
	random := rand.New(rand.NewPCG(1, 4))
	for i := range orders {
		id := fmt.Sprintf("%08x", random.Uint32())
		if tag != "" {
			id = fmt.Sprintf("%08d", i)
		}
		order := []byte("order")
		_, err := c.app.Txn().
			Then(client.OpPut("order/"+id, order), client.OpPut(tag+"outbox/"+id, order)).
			Commit(c.t.Context(), client.CrossSlot())
		if err != nil {
			c.t.Error(err)
			return
		}
		time.Sleep(passPause / messagesPerPass)
	}
}

func TestAnOutboxCostsTheSameInEveryPass(t *testing.T) {
	passes := testtier.Pick(t, 40, 40, 200)
	for place, opts := range map[string][]client.ScanOption{"leader": nil, "followers": {client.FromFollower()}} {
		t.Run(place, func(t *testing.T) {
			eachTag(t, func(t *testing.T, tag string) {
				c := newCluster(t, 3)
				leader := c.Servers[0]
				c.LeadBy(t, 2, leader)
				c.LeadBy(t, 3, leader)
				time.Sleep(5 * time.Second) // so that the client knows the leaders
				atStart := workOf(leader)   // a new leader searches its shard for etcd namespaces once
				var producer sync.WaitGroup
				defer producer.Wait()
				producer.Go(func() { c.produce(tag, passes*messagesPerPass) })
				var costs []uint64
				total := 0
				for pass := range passes + 2 {
					time.Sleep(passPause)
					if pass == passes/2 {
						c.flush()
					}
					costs = append(costs, c.cost(func() {
						sent, err := drainOutbox(t.Context(), c.app, tag+"outbox/", opts...)
						c.check(err)
						total += sent
					}))
				}
				before, after := slices.Max(costs[:passes/2]), slices.Max(costs[passes/2:])
				t.Logf("the first pass costs %d, the dearest %d before a flush and %d after it", costs[0], before, after)
				// At first, each message may follow a run of tombstones that is too short for a gap.
				if before > 35*messagesPerPass || after > 10*messagesPerPass || total != passes*messagesPerPass {
					t.Errorf("the passes have sent %d messages, and cost %v", total, costs)
				}
				if onLeader, onOthers := workOf(leader)-atStart, workOf(c.Servers[1:]...); opts != nil && onLeader > onOthers/4 {
					t.Errorf("the leader has done %d of the work, and the followers %d", onLeader, onOthers)
				}
			})
		})
	}
}

func TestTheQueueOfALockDoesNotSlowDown(t *testing.T) {
	const users, turns = 4, 100
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		work := func(context.Context, *lock.Lease) error {
			time.Sleep(20 * time.Millisecond)
			return nil
		}
		var running sync.WaitGroup
		for range users {
			app := c.connect() // The callers of one client would share an entry.
			running.Go(func() {
				for range turns {
					if err := lock.Do(t.Context(), app, "printer", work); err != nil {
						t.Error(err)
					}
				}
			})
		}
		cost := c.cost(running.Wait) / (users * turns)
		t.Logf("a turn costs %d", cost)
		if cost == 0 || cost > 40 {
			t.Error("the scans of the queue pass its deleted entries, or were not counted")
		}
	})
}

func TestTheExpirationsOfASlotDoNotSlowDown(t *testing.T) {
	const rounds, keysPerRound = 20, 500
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		for round := range rounds {
			var keys []string
			for i := range keysPerRound {
				keys = append(keys, fmt.Sprintf("{app}/session/%d/%d", round, i))
			}
			c.put(keys, client.WithTTL(time.Second))
			time.Sleep(2 * time.Second)
		}
		cost := c.Servers[0].Node().Store().Engine().State().PointsPassed() / (rounds * keysPerRound)
		t.Logf("an expiration costs %d", cost)
		if cost == 0 || cost > 8 {
			t.Error("the sweeps pass the deleted entries of the expiration index, or were not counted")
		}
	})
}
