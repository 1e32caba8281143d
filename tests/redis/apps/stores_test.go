//go:build unix

package apps

import (
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/ledger"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

const (
	// outage is how long a server stays dead or paused. Ringfort elects a leader within that time.
	outage = 3 * time.Second
	// detection is how long Redis's primary is down before its replica takes over.
	detection = time.Second
)

// fault is a failure and the recovery from it.
type fault struct {
	name   string
	aim    func() // optional; finds the server shortly before the fault, while no jobs are moving
	inject func()
}

// store starts servers behind a balancer, and returns the faults to inject. queue is the key of the jobs.
type store func(t *testing.T, b *ledger.Balancer, queue string) []fault

// ringfort kills and pauses the leader of the queue's shard, and splits that shard. Clients connect to
// the given number of nodes, of which the first never fails.
func ringfort(connected int) store {
	return func(t *testing.T, b *ledger.Balancer, queue string) (faults []fault) {
		c, ctx := startRingfort(t, ""), t.Context()
		b.Route(c.PlainPorts()[:connected]...)
		var leader string
		findLeader := func() { leader = c.MoveLeader(queue) }
		awaitHealth := func() { harness.Eventually(t, "the cluster is healthy", timeout, c.Healthy) }
		pause := func() {
			harness.Check(t, c.Pause(ctx, leader))
			harness.Pause(ctx, outage)
			harness.Check(t, c.Resume(ctx, leader))
			awaitHealth()
		}
		kill := func() {
			harness.Check(t, c.Kill(ctx, leader))
			harness.Pause(ctx, outage)
			c.Apply(local.Config{})
			awaitHealth()
		}
		for round := range *rounds {
			split := func() {
				c.SplitBefore(queue, *rounds-round)
				awaitHealth()
			}
			faults = append(faults, fault{"split", nil, split}, fault{"pause", findLeader, pause}, fault{"kill", findLeader, kill})
		}
		return faults
	}
}

// replicatedRedis kills and pauses a primary, and fails over to its replica. With a gap, replication
// stops that long before each failure, as when the primary's network fails first.
func replicatedRedis(gap time.Duration) store {
	return func(t *testing.T, b *ledger.Balancer, _ string) (faults []fault) {
		primary, replica := testbed.StartDurableRedis(t), testbed.StartDurableRedis(t)
		replica.Follow(primary)
		b.Route(primary.Address)
		failover := func(name string, signal syscall.Signal) fault {
			return fault{name: name, inject: func() {
				if gap > 0 {
					replica.Promote()
					harness.Pause(t.Context(), gap)
				}
				primary.Signal(signal)
				harness.Pause(t.Context(), detection)
				primary, replica = replica, primary
				primary.Promote()
				b.Route(primary.Address)
				harness.Pause(t.Context(), outage-detection)
				replica.Restart()
				replica.Follow(primary)
			}}
		}
		for range *rounds {
			faults = append(faults, failover("pause", syscall.SIGSTOP), failover("kill", syscall.SIGKILL))
		}
		return faults
	}
}
