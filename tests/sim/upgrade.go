package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
)

const (
	// restartEvery is the time between two nodes of the rolling restart.
	restartEvery = 500 * time.Millisecond
	// buildTime is about how long a node takes to index its replicas, in virtual time.
	buildTime = 60 * time.Millisecond
	// The old keys are written once, before the upgrade, so only a builder can give them entries.
	oldPrefix, oldKeys = "old/", 40
)

// withUpgrade turns two in seven plans into ones that begin at shardmap.OldestLevel. A rolling restart
// precedes their faults, and the cluster version is raised among these. Only then do the nodes get a key
// index, so that its build, which the migration of an older cluster needs, also meets faults.
func withUpgrade(p Plan) Plan {
	if !slices.Contains([]uint64{0, 4}, p.Seed%7) {
		return p
	}
	rng := rand.New(rand.NewPCG(p.Seed, 0x0b94))
	rolling := time.Duration(p.Nodes+1) * restartEvery
	p.Upgrade, p.Length = rolling+between(rng, time.Second, p.Length/2), rolling+p.Length
	for i := range p.Steps {
		p.Steps[i].At += rolling
	}
	for i, node := range rng.Perm(p.Nodes) {
		p.Steps = append(p.Steps, fault.Step{At: time.Duration(i+1) * restartEvery, For: restartEvery / 4, Kind: fault.Stop, Nodes: []int{node}})
	}
	fault.Sort(p.Steps)
	return p
}

// upgrader raises the cluster version of a plan with an upgrade, and lists the old keys through a
// client before, during and after that.
type upgrader struct {
	s         *scenario
	rng       *rand.Rand  // for the goroutine that injects the faults
	installed atomic.Bool // a node that starts now knows the newest version
	client    *client.Client
	keys      []string // sorted
	raised    atomic.Bool
	differ    error // the first wrong listing
}

// newestLevel is the highest cluster version that a node knows if it starts now.
func (u *upgrader) newestLevel(int) int {
	if u.s.plan.Upgrade > 0 && !u.installed.Load() {
		return shardmap.OldestLevel
	}
	return shardmap.NewestLevel
}

// withholdsIndex reports whether a node that starts now has to wait for enableIndexes.
func (u *upgrader) withholdsIndex() bool { return u.s.plan.Upgrade > 0 && !u.raised.Load() }

func (u *upgrader) enableIndexes() {
	for _, srv := range u.s.cluster.Servers {
		if n := srv.Running(); n != nil && u.raised.Load() {
			n.Store().Engine().Index().Enable()
		}
	}
}

// start writes the old keys, and installs the new release for each node's next life.
func (u *upgrader) start() (err error) {
	if u.s.plan.Upgrade == 0 {
		return nil
	}
	if u.client, err = u.s.open(0xb0); err != nil {
		return err
	}
	pairs := make([]client.KV, oldKeys)
	for i := range pairs {
		pairs[i].Key = fmt.Sprintf("%s%03d", oldPrefix, i)
		u.keys = append(u.keys, pairs[i].Key)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := u.client.PutMany(ctx, pairs); err != nil {
		return fmt.Errorf("write the old keys: %w", err)
	}
	u.installed.Store(true)
	u.awaitBuild(u.s.plan.Upgrade)
	return nil
}

// awaitBuild looks for the first node that builds its index, from a time on. It then has the indexes
// compared in quick succession, and cuts that node's power in or soon after the build.
func (u *upgrader) awaitBuild(at time.Duration) {
	s := u.s
	s.after(fault.Step{At: at}, func() error {
		for _, i := range u.rng.Perm(s.plan.Nodes) {
			if n := s.cluster.Servers[i].Running(); n != nil && u.raised.Load() && slices.ContainsFunc(n.Store().Groups(), (*group.Group).Indexing) {
				s.indexes.hurry <- struct{}{}
				cut := fault.Step{At: at + between(u.rng, 0, 2*buildTime), For: restartEvery, Nodes: []int{i}}
				s.after(fault.Step{At: cut.At}, func() error { return s.crash(cut, 50*u.rng.IntN(3)) })
				return nil
			}
		}
		if at < s.plan.Length {
			u.awaitBuild(at + buildTime/6)
		}
		return nil
	})
}

func (u *upgrader) run(quit <-chan struct{}) {
	for u.s.plan.Upgrade > 0 && u.differ == nil {
		select {
		case <-quit:
			return
		case <-time.After(250 * time.Millisecond):
		}
		if !u.raised.Load() && u.s.work.Now() >= u.s.plan.Upgrade {
			if err := u.raise(); err != nil {
				u.s.logger.Info("the upgrade was not finished", "err", err)
			}
		}
		u.enableIndexes()
		_ = u.list(time.Second) // faults may make it fail
	}
}

// raise asks the leader of the system shard to finish the upgrade without the nodes that are down.
// These return with data of the old version, and learn of the new one later than the others.
func (u *upgrader) raise() error {
	request := new(adminv1.FinishUpgradeRequest)
	leader := -1
	for i, srv := range u.s.cluster.Servers {
		if n := srv.Running(); n == nil {
			request.Without = append(request.Without, string(u.s.ids[i]))
		} else if g, ok := n.Store().Group(shardmap.SystemShard); ok && g.Status().Ready {
			leader = i
		}
	}
	if leader < 0 {
		return kverr.New(kverr.NotLeader, "nobody leads the system shard")
	}
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	conn := u.s.cluster.Conn(leader)
	_, err := adminv1.NewAdminClient(conn).FinishUpgrade(ctx, request)
	u.raised.Store(err == nil)
	return errors.Join(wire.ErrorFromStatus(err, wire.MaybeSent), conn.Close())
}

// list notes a listing of the old keys that is wrong. It returns an error if there was no listing.
func (u *upgrader) list(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var got []string
	for item, err := range u.client.Scan(ctx, client.Prefix(oldPrefix)) {
		if err != nil {
			return err
		}
		got = append(got, item.Key)
	}
	if !slices.Equal(got, u.keys) && u.differ == nil {
		u.differ = fmt.Errorf("at %v, a client listed %d of the %d old keys: %q", u.s.work.Now(), len(got), len(u.keys), got)
	}
	return nil
}

// finish raises the cluster version once the faults are over, if they have prevented that.
func (u *upgrader) finish(ctx context.Context) error {
	for u.s.plan.Upgrade > 0 && !u.raised.Load() {
		if err := u.raise(); err != nil && ctx.Err() != nil {
			return fmt.Errorf("finish the upgrade: %w", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	u.enableIndexes()
	return nil
}

// close lists the old keys once more if the cluster is well, and returns the first wrong listing.
func (u *upgrader) close(well bool) (err error) {
	if u.client == nil {
		return nil
	}
	if well {
		err = u.list(time.Minute)
	}
	return errors.Join(err, u.differ, u.client.Close())
}
